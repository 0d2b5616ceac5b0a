//! Implements the programs of `conformance/libraries/README.md` with `etcd-client`. The library neither retries nor
//! reopens streams, so the programs do.

use std::time::Duration;
use std::{env, fs, io, process};

use etcd_client::{
    Certificate, Channel, Client, Compare, CompareOp, ConnectOptions, Error, EventType, Identity, PutOptions,
    TlsOptions, Txn, TxnOp, TxnOpResponse, WatchOptions,
};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const TTL_SECONDS: u64 = 10;
const PAUSE: Duration = Duration::from_millis(20);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result {
    let args: Vec<String> = env::args().skip(1).collect();
    let [program, endpoints, security @ ..] = &args[..] else { return Err("too few arguments".into()) };
    let client = connect(endpoints, security).await?;
    let input = spawn_blocking(|| io::stdin().lines().count());
    match program.as_str() {
        "lease" => lease(client, input).await,
        "watch" => watch(client, input).await,
        "op" => op(client, input).await,
        "lock" => lock(client, input).await,
        _ => Err(format!("unknown program {program}").into()),
    }
}

async fn connect(endpoints: &str, security: &[String]) -> Result<Client> {
    if endpoints.starts_with("unix:") {
        // `Client::connect` accepts only TCP endpoints.
        let channel = tonic::transport::Endpoint::from_shared(endpoints.to_owned())?.connect().await?;
        return Ok(Client::from_channel(Channel::Tonic(channel), None).await?);
    }
    let mut options = ConnectOptions::new();
    if let [ca, certificate, user, password] = security {
        let (ca, pem) = (Certificate::from_pem(fs::read(ca)?), fs::read(certificate)?);
        let tls = TlsOptions::new().ca_certificate(ca).identity(Identity::from_pem(&pem, &pem));
        options = options.with_tls(tls).with_user(user, password);
    }
    Ok(Client::connect(endpoints.split(',').collect::<Vec<_>>(), Some(options)).await?)
}

async fn lease(mut client: Client, input: JoinHandle<usize>) -> Result {
    let key = "/cron/lock/job1";
    let (id, renewals) = grant(&mut client).await;
    client.put(key, "", Some(PutOptions::new().with_lease(id))).await?;
    println!("attached {id}");
    input.await?;
    renewals.abort();
    while retry(async || client.get(key, None).await).await.count() > 0 {
        sleep(PAUSE * 10).await;
    }
    println!("expired");
    Ok(())
}

async fn watch(mut client: Client, input: JoinHandle<usize>) -> Result {
    let key = "/cron/jobs/job7";
    let mut next = client.get(key, None).await?.header().ok_or("no header")?.revision() + 1;
    println!("from {next}");
    input.await?;
    let follow = async || {
        let mut stream = client.watch(key, Some(WatchOptions::new().with_start_revision(next))).await?;
        while let Some(response) = stream.message().await? {
            assert!(!response.canceled(), "the watch was canceled: {}", response.cancel_reason());
            for event in response.events() {
                let kv = event.kv().expect("an event has a key");
                match event.event_type() {
                    EventType::Put => println!("event put {} {}", kv.mod_revision(), kv.value_str()?),
                    EventType::Delete => println!("event delete {}", kv.mod_revision()),
                }
                if kv.value() == b"end" {
                    return Ok(());
                }
                next = kv.mod_revision() + 1;
            }
        }
        Err(Error::WatchError("the stream ended".to_owned()))
    };
    retry(follow).await;
    Ok(())
}

async fn op(mut client: Client, input: JoinHandle<usize>) -> Result {
    for n in (0_u64..).take_while(|_| !input.is_finished()) {
        let key = format!("/cron/jobs/job8/{n}");
        match client.put(&*key, n.to_string(), None).await {
            Ok(put) => {
                let revision = put.header().ok_or("no header")?.revision();
                let found = retry(async || client.get(&*key, None).await).await;
                let kv = found.kvs().first().ok_or("the key is missing")?;
                println!("written {key} {revision} {} {} {}", kv.create_revision(), kv.mod_revision(), kv.value_str()?);
            }
            Err(error) => println!("error {error}"),
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn lock(mut client: Client, input: JoinHandle<usize>) -> Result {
    let (key, name) = ("/cron/lock/job9", process::id().to_string());
    let (id, renewals) = grant(&mut client).await;
    let txn = Txn::new()
        .when([Compare::create_revision(key, CompareOp::Equal, 0)])
        .and_then([TxnOp::put(key, name, Some(PutOptions::new().with_lease(id)))])
        .or_else([TxnOp::get(key, None)]);
    while let [TxnOpResponse::Get(found)] = &retry(async || client.txn(txn.clone()).await).await.op_responses()[..] {
        println!("taken {}", found.kvs().first().ok_or("the key is missing")?.value_str()?);
        sleep(PAUSE * 10).await;
    }
    println!("working");
    input.await?;
    renewals.abort();
    // The balancer reports a failed connection attempt to the next request, however late that is.
    retry(async || client.lease_revoke(id).await).await;
    Ok(())
}

/// Grants a lease, and renews it until the returned task is aborted.
async fn grant(client: &mut Client) -> (i64, JoinHandle<()>) {
    let id = retry(async || client.lease_grant(TTL_SECONDS as i64, None).await).await.id();
    let mut client = client.clone();
    let renewals = async move {
        loop {
            if let Err(error) = renew(&mut client, id).await {
                println!("error {error}");
            }
            sleep(PAUSE * 10).await;
        }
    };
    (id, tokio::spawn(renewals))
}

async fn renew(client: &mut Client, id: i64) -> Result {
    let (mut keeper, mut responses) = client.lease_keep_alive(id).await?;
    loop {
        keeper.keep_alive().await?;
        let response = responses.message().await?.ok_or("the stream ended")?;
        println!("renewed {} {}", response.id(), response.ttl());
        sleep(Duration::from_secs(TTL_SECONDS) / 3).await;
    }
}

async fn retry<T>(mut call: impl AsyncFnMut() -> std::result::Result<T, Error>) -> T {
    loop {
        match call().await {
            Ok(response) => return response,
            Err(error) => println!("error {error}"),
        }
        sleep(PAUSE * 10).await;
    }
}
