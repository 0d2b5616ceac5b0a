//! Implements `edit`, which changes a value in the user's editor and saves it with compare-and-swap.

mod draft;
mod text;

use super::KEY_VALUE;
use crate::connect::{Session, input_limit, rpc};
use crate::printer::Output;
use crate::transfer::client::describe;
use crate::transfer::quoted;
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, Values};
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

An unchanged or empty file cancels the edit. If the value was a JSON object or array and no longer is, the editor
reopens with the error.

A final newline or byte order mark that the editor adds is removed.",
    example: "  EDITOR='code --wait' etcdctl edit /app/config.json",
    group: KEY_VALUE,
    flags: &[
        Flag::bool("binary", "Allow a value that is not text, and save the file byte for byte"),
        Flag::bool("force", "Save the file even if it is empty or no longer valid JSON"),
    ],
    run: Some(run),
    complete: Some(crate::complete::keys),
    needs_full_name: true,
    ..Command::EMPTY
};

/// Ends the loop with a script that changes the file on every run, but never repairs it.
const ATTEMPTS_MAX: usize = 10;
const NOTICE_LINES: usize = 3;

enum Outcome {
    Changed(Vec<u8>),
    /// The message for the user.
    Canceled(&'static str),
}

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(1, "edit takes one argument: the key")?;
    let key = &invocation.args[0];
    let session = Session::open(invocation)?;
    // Reject an unsupported output format before the user starts to work.
    session.format.text(&Output::Put(&PutResponse::default()))?;
    session.block_on(rpc::quietly(async {
        let mut found = rpc::get(&session.client, key.clone()).await.map_err(|error| Exit::error(describe(&error)))?;
        let old = found.kvs.pop().unwrap_or_else(|| KeyValue { key: key.clone().into(), ..Default::default() });
        if !invocation.flags.bool("binary") && text::decode(&old.value).is_none() {
            let advice = "which a text editor could corrupt; to edit it anyway, pass --binary";
            return Err(Exit::error(format!("{} has a binary value, {advice}", quoted(key))));
        }
        let draft = Draft::create(key, &old.value, input_limit(&invocation.flags))?;
        let saved = match edit(&draft, &old.value, &invocation.flags).await {
            Ok(Outcome::Changed(value)) => save(&session, &old, &value).await,
            Ok(Outcome::Canceled(message)) => return Ok(writeln!(std::io::stderr(), "{message}")?),
            Err(error) => Err(error),
        };
        match saved {
            Ok(response) => session.show(&Output::Put(&response)),
            Err(error) if !draft.differs_from(&old.value) => Err(Exit::error(error)),
            Err(error) => Err(Exit::error(format!("{error}; your edit is in {}", draft.keep().display()))),
        }
    }))
}

/// Runs the editor until the file is fit to save, the user cancels, or an attempt makes no progress.
async fn edit(draft: &Draft, old: &[u8], flags: &Values) -> Result<Outcome, String> {
    let old_text = text::decode(old).filter(|_| !flags.bool("binary"));
    let must_be_json = !flags.bool("force") && text::check_json(old).is_ok();
    let (mut edited, mut rejected, mut attempts) = (draft.edit().await?, None, 1);
    loop {
        let (value, is_empty) = match old_text {
            Some(old) => {
                let not_text = "the edited file is not UTF-8 text; save it as UTF-8, or pass --binary";
                let value = text::normalize(old, text::decode(&edited).ok_or(not_text)?);
                (value.as_bytes().to_vec(), text::is_blank(value))
            }
            None => (edited.clone(), edited.is_empty()),
        };
        if value == old {
            return Ok(Outcome::Canceled("No changes"));
        } else if is_empty && !flags.bool("force") {
            return Ok(Outcome::Canceled("Edit canceled, because the file is empty; --force saves an empty value"));
        }
        let Some(error) = must_be_json.then(|| text::check_json(&value).err()).flatten() else {
            return Ok(Outcome::Changed(value));
        };
        if rejected.as_ref() == Some(&value) || attempts == ATTEMPTS_MAX {
            let error = error.describe(0);
            return Err(format!("the value is no longer valid JSON ({error}), and only --force would save it"));
        }
        edited = draft.reopen(&edited, &notice(&error)).await?;
        (rejected, attempts) = (Some(value), attempts + 1);
    }
}

/// Returns the lines that precede a rejected edit in the reopened file.
fn notice(error: &text::InvalidJson) -> [String; NOTICE_LINES] {
    [
        format!("Not saved. Invalid JSON: {}.", error.describe(NOTICE_LINES)),
        "Correct it, or empty the file to cancel. These lines are ignored.".to_owned(),
        "If you change nothing, your edit is kept in a file.".to_owned(),
    ]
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
    let response = rpc::paced(&session.client, &txn).await.map_err(|error| {
        let is_in_doubt = cetera_etcd::Error::from(error.0.clone()).is_transient();
        describe(&error) + if is_in_doubt { "; the value may have been saved" } else { "" }
    })?;
    if !response.succeeded {
        return Err(conflict());
    }
    Ok(PutResponse { header: response.header, prev_kv: None })
}
