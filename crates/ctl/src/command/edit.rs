//! Implements `edit`, which changes a value in the user's editor and saves it with compare-and-swap.

mod draft;

use super::KEY_VALUE;
use crate::cli::{Command, Flag, Invocation};
use crate::connect::{Session, input_limit, rpc};
use crate::exit::Exit;
use crate::printer::Output;
use crate::transfer::client::describe;
use crate::transfer::quoted;
use cetera_proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use cetera_proto::etcdserverpb::request_op::Request;
use cetera_proto::etcdserverpb::{Compare, PutRequest, PutResponse, RequestOp, TxnRequest};
use cetera_proto::mvccpb::KeyValue;
use draft::Draft;
use std::io::Write as _;

pub(super) const COMMAND: Command = Command {
    usage: "edit [options] <key>",
    short: "Edits the value of a key in $EDITOR",
    long: "Opens a value in $EDITOR, $VISUAL or vi, and saves it unless the key has changed in the meantime.
The key keeps its lease, and a missing key is created. If the save fails, the error names a file with your edit.

If the value had no final newline, the one that the editor appends is removed.",
    example: "  EDITOR='code --wait' etcdctl edit /app/config.json",
    group: KEY_VALUE,
    flags: &[Flag::bool("binary", "Allow a value that is not text, and save the file byte for byte")],
    run: Some(run),
    complete: Some(crate::complete::keys),
    needs_full_name: true,
    ..Command::EMPTY
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(1, "edit takes one argument: the key")?;
    let (key, is_binary) = (&invocation.args[0], invocation.flags.bool("binary"));
    let session = Session::open(invocation)?;
    // Reject an unsupported output format before the user starts to work.
    session.format.text(&Output::Put(&PutResponse::default()))?;
    session.block_on(rpc::quietly(async {
        let mut found = rpc::get(&session.client, key.clone()).await.map_err(|error| Exit::error(describe(&error)))?;
        let old = found.kvs.pop().unwrap_or_else(|| KeyValue { key: key.clone().into(), ..Default::default() });
        if !is_binary && !is_text(&old.value) {
            let advice = "which a text editor could corrupt; to edit it anyway, pass --binary";
            return Err(Exit::error(format!("{} has a binary value, {advice}", quoted(key))));
        }
        let draft = Draft::create(key, &old.value)?;
        let saved = async {
            let edited = draft.edit(input_limit(&invocation.flags)).await?;
            let value = if is_binary { &edited } else { as_text(&old.value, &edited)? };
            if value == old.value { Ok(None) } else { save(&session, &old, value).await.map(Some) }
        };
        match saved.await {
            Ok(Some(response)) => session.show(&Output::Put(&response)),
            Ok(None) => Ok(writeln!(std::io::stderr(), "No changes")?),
            Err(error) if draft.holds(&old.value) => Err(Exit::error(error)),
            Err(error) => Err(Exit::error(format!("{error}; your edit is in {}", draft.keep().display()))),
        }
    }))
}

fn is_text(value: &[u8]) -> bool {
    str::from_utf8(value).is_ok() && !value.contains(&0)
}

/// Removes the byte order mark and the final newline that editors add, unless the `old` value had them.
fn as_text<'a>(old: &[u8], mut edited: &'a [u8]) -> Result<&'a [u8], String> {
    const MARK: &[u8] = "\u{feff}".as_bytes();
    if !is_text(edited) {
        return Err("the edited file is not UTF-8 text; save it as UTF-8, or pass --binary".to_owned());
    }
    if !old.starts_with(MARK) {
        edited = edited.strip_prefix(MARK).unwrap_or(edited);
    }
    if let Some(line) = edited.strip_suffix(b"\n").filter(|_| !old.ends_with(b"\n")) {
        edited = line.strip_suffix(b"\r").filter(|_| !old.ends_with(b"\r")).unwrap_or(line);
    }
    Ok(edited)
}

async fn save(session: &Session, old: &KeyValue, value: &[u8]) -> Result<PutResponse, String> {
    let conflict =
        || format!("{} was changed or deleted while you were editing it, so nothing was saved", quoted(&old.key));
    // After a restore, another value can have the same revision. A value comparison would double the request.
    let current = rpc::get(&session.client, old.key.clone()).await.map_err(|error| describe(&error))?;
    if current.kvs.iter().any(|current| current != old) {
        return Err(conflict());
    }
    let unchanged = Compare {
        key: old.key.clone(),
        target: CompareTarget::Mod as i32,
        target_union: Some(TargetUnion::ModRevision(old.mod_revision)),
        ..Default::default()
    };
    let (key, value, ignore_lease) = (old.key.clone(), value.to_vec().into(), old.lease != 0);
    let request = Some(Request::RequestPut(PutRequest { key, value, ignore_lease, ..Default::default() }));
    let txn = TxnRequest { compare: vec![unchanged], success: vec![RequestOp { request }], failure: Vec::new() };
    let response = rpc::call(&session.client, &txn).await.map_err(|error| {
        let is_in_doubt = cetera_etcd::Error::from(error.0.clone()).is_transient();
        describe(&error) + if is_in_doubt { "; the value may have been saved" } else { "" }
    })?;
    if !response.succeeded {
        return Err(conflict());
    }
    Ok(PutResponse { header: response.header, prev_kv: None })
}
