//! Checks that a process releases its keys when it exits. Each test runs itself again as that process.

use std::process::Command;
use std::{env, thread};

use cetera_etcd::blocking::Wait;
use cetera_etcd::concurrency::{Election, Mutex, RwLock, Session};
use cetera_etcd::{Client, Error};
use cetera_testbed::process::Guarded;
use rustix::process::{Pid, Signal, kill_process};
use tokio::runtime::{Builder, Runtime};

use crate::clients::common::until;
use crate::clients::setup::{HOUR, Outcome, cancel_after, count, start};
use crate::programs::Implementation;

on_both_servers!(exiting_releases_keys_and_never_hangs);

async fn exiting_releases_keys_and_never_hangs(kind: Implementation) -> Outcome {
    if let Ok(ending) = env::var("CHILD_ENDING") {
        thread::spawn(move || child(&ending).expect("the child failed")).join().expect("the child panicked");
        return Ok(());
    }
    let (cluster, client) = start(kind, 1).await?;
    client.work_queue("jobs").enqueue("job").await?;
    for ending in ["return", "task", "exit", "blocking", "no handler", "dequeue", "paused server"] {
        let before = client.get("held/").await?.revision();
        let mut command = Command::new(env::current_exe()?);
        command.args(["--include-ignored", "--exact", thread::current().name().ok_or("the test has no name")?]);
        command.env("CHILD_ENDING", ending).env("CHILD_ENDPOINT", cluster[0].address());
        command.env("CHILD_SERVER_PID", cluster[0].pid().to_string()).stdout(std::process::Stdio::null());
        let mut child = Guarded(command.spawn()?);
        until("the child exits", || std::future::ready(child.0.try_wait().is_ok_and(|status| status.is_some()))).await;
        assert!(child.0.wait()?.success(), "{ending}");
        if ending == "no handler" {
            assert_eq!(client.delete("held/").prefix().await?.deleted, 1, "the lock is left to expire");
        } else if ending == "dequeue" {
            assert_eq!(count(&client, "plain/").await, 1, "the item is put back");
        } else if ending != "paused server" {
            assert!(client.get("held/").await?.revision() > before, "{ending}");
            until(ending, async || count(&client, "held/").await + count(&client, "jobs/.claims/").await == 0).await;
        }
    }
    Ok(())
}

fn child(ending: &str) -> Outcome {
    let client = Client::new(env::var("CHILD_ENDPOINT")?)?;
    match ending {
        "return" => Runtime::new()?.block_on(async { acquire(&client).await.map(drop) })?,
        "blocking" => drop(acquire(&client).wait()?),
        "task" => Runtime::new()?.block_on(async {
            let guards = acquire(&client).await?;
            tokio::spawn(async move { (guards, std::future::pending::<()>().await) });
            Outcome::Ok(())
        })?,
        "exit" => Builder::new_current_thread().enable_all().build()?.block_on(async {
            drop(acquire(&client).await.expect("acquire the keys"));
            std::process::exit(0)
        }),
        "no handler" => Builder::new_current_thread().enable_all().build()?.block_on(async {
            cetera_etcd::disable_exit_handler();
            drop(client.mutex("held/mutex").lock().await.expect("acquire the lock"));
            std::process::exit(0)
        }),
        "dequeue" => Builder::new_current_thread().enable_all().build()?.block_on(async {
            let queue = cetera_etcd::concurrency::Queue::new(&client, "plain");
            queue.enqueue("item").await?;
            cancel_after(queue.dequeue(), async || count(&client, "plain/").await == 0).await;
            Outcome::Ok(())
        })?,
        _ => Runtime::new()?.block_on(async {
            let _guards = acquire(&client).await?;
            let server = Pid::from_raw(env::var("CHILD_SERVER_PID")?.parse()?).ok_or("invalid process ID")?;
            Outcome::Ok(kill_process(server, Signal::STOP)?)
        })?,
    }
    Ok(())
}

async fn acquire(client: &Client) -> Result<impl Send + use<>, Error> {
    // This session is never dropped, like one in a static variable.
    let shared = &*Box::leak(Box::new(Session::with_ttl(&client.namespace("held/"), HOUR).await?));
    let leasing = client.leasing("held/leasing/", HOUR).await?;
    leasing.get("cached").await?;
    Ok((
        leasing,
        client.mutex("held/mutex").lock().await?,
        client.register("held/worker", "", HOUR).await?,
        client.work_queue("jobs").with_ttl(HOUR).dequeue().await?,
        Mutex::new(shared, "shared").lock().await?,
        RwLock::new(shared, "rw").write().await?,
        Election::new(shared, "election").campaign("a").await?,
    ))
}
