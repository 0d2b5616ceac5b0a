//! Implements the `member` subcommands.

mod shrink;

use super::MAINTENANCE;
use super::get::is_serializable;
use crate::connect::Session;
use crate::printer::Output;
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, print};
use cetera_formats as go;
use cetera_formats::check_peer_urls;
use cetera_proto::etcdserverpb::{
    MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest,
};

pub(super) const COMMAND: Command = Command {
    usage: "member <subcommand>",
    short: "Membership related commands. Use `etcdctl member --help` to see subcommands",
    long: "Membership related commands",
    group: MAINTENANCE,
    children: &[
        Command::new("add <memberName> [options]", "Adds a member into the cluster", add).flags(&[
            Flag::text("peer-urls", "", "comma separated peer URLs for the new member."),
            Flag::bool("learner", "indicates if the new member is raft learner"),
        ]),
        Command::new("remove <memberID>", "Removes a member from the cluster", remove),
        Command::new("update <memberID> [options]", "Updates a member in the cluster", update)
            .flags(&[Flag::text("peer-urls", "", "comma separated peer URLs for the updated member.")]),
        Command {
            usage: "list",
            short: "Lists all members in the cluster",
            long: "When --write-out is set to simple, this command prints out comma-separated member lists for each endpoint.
The items in the lists are ID, Status, Name, Peer Addrs, Client Addrs, Is Learner.
",
            flags: &[Flag::text("consistency", "l", "Linearizable(l) or Serializable(s)")],
            run: Some(list),
            ..Command::EMPTY
        },
        Command {
            usage: "promote <memberID>",
            short: "Promotes a non-voting member in the cluster",
            long: "Promotes a non-voting learner member to a voting one in the cluster.
",
            run: Some(promote),
            ..Command::EMPTY
        },
        shrink::COMMAND,
    ],
    ..Command::EMPTY
};

fn add(invocation: &Invocation) -> Result<(), Exit> {
    let name = match invocation.args.len() {
        0 => return Err(Exit::bad_args("member name not provided")),
        1 => invocation.arg(0),
        count => {
            let words = (0..count).map(|i| invocation.arg(i));
            let urls = words.filter(|w| w.to_lowercase().starts_with("http"));
            let hints: String = urls.map(|u| format!(", did you mean --peer-urls={u}")).collect();
            return Err(Exit::bad_args(format!("too many arguments{hints}")));
        }
    };
    let peer_urls = peer_urls(invocation)?;
    let session = Session::open(invocation)?;
    check_peer_urls(&peer_urls).map_err(Exit::error)?;
    let response = session.call(&MemberAddRequest { peer_urls, is_learner: invocation.flags.bool("learner") })?;
    session.show(&Output::MemberAdd(&response))?;
    if !session.format.is_simple() {
        return Ok(());
    }
    let id = response.member.as_ref().map_or(0, |m| m.id);
    let cluster: Vec<String> = response
        .members
        .iter()
        .flat_map(|m| m.peer_urls.iter().map(|u| format!("{}={u}", if m.id == id { &name } else { &m.name })))
        .collect();
    let quoted = |text: &str| go::quote(text.as_bytes());
    let settings = format!(
        "\nETCD_NAME={}\nETCD_INITIAL_CLUSTER={}\nETCD_INITIAL_ADVERTISE_PEER_URLS={}\nETCD_INITIAL_CLUSTER_STATE=\"existing\"\n",
        quoted(&name),
        quoted(&cluster.join(",")),
        quoted(invocation.flags.text("peer-urls")),
    );
    print(settings.as_bytes())
}

fn remove(invocation: &Invocation) -> Result<(), Exit> {
    let id = member_id(invocation)?;
    let session = Session::open(invocation)?;
    let response = session.call(&MemberRemoveRequest { id })?;
    session.show(&Output::MemberRemove(id, &response))
}

fn update(invocation: &Invocation) -> Result<(), Exit> {
    let id = member_id(invocation)?;
    let peer_urls = peer_urls(invocation)?;
    let session = Session::open(invocation)?;
    check_peer_urls(&peer_urls).map_err(Exit::error)?;
    let response = session.call(&MemberUpdateRequest { id, peer_urls })?;
    session.show(&Output::MemberUpdate(id, &response))
}

fn list(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    let serializable = is_serializable(invocation.flags.text("consistency"))?;
    let session = Session::open(invocation)?;
    let response = session.call(&MemberListRequest { linearizable: !serializable })?;
    session.show(&Output::MemberList(&response))
}

fn promote(invocation: &Invocation) -> Result<(), Exit> {
    let id = member_id(invocation)?;
    let session = Session::open(invocation)?;
    let response = session.call(&MemberPromoteRequest { id })?;
    session.show(&Output::MemberPromote(id, &response))
}

fn member_id(invocation: &Invocation) -> Result<u64, Exit> {
    invocation.require_args(1, "member ID is not provided")?;
    go::parse_uint(&invocation.arg(0), 16)
        .map_err(|e| Exit::bad_args(format!("bad member ID arg ({e}), expecting ID in Hex")))
}

fn peer_urls(invocation: &Invocation) -> Result<Vec<String>, Exit> {
    let urls = invocation.flags.text("peer-urls");
    if urls.is_empty() {
        return Err(Exit::bad_args("member peer urls not provided"));
    }
    go::check_url_passwords(urls).map_err(Exit::error)?;
    Ok(urls.split(',').map(str::to_string).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_peer_urls_are_rejected() {
        let error = |url: &str| check_peer_urls(&[url.to_string()]).unwrap_err();
        assert_eq!(error("nonsense"), "URL scheme must be http, https, unix, or unixs: nonsense");
        assert_eq!(error("http://a"), "URL address does not have the form \"host:port\": http://a");
        assert_eq!(error("http://a:1/b"), "URL must not contain a path: http://a:1/b");
        let valid = ["http://127.0.0.1:2380", " https://[::1]:2380", "unix:///run/x", "unix:x", "HTTP://u@a:?b=/c"]
            .map(str::to_string);
        assert_eq!(check_peer_urls(&valid), Ok(()));
    }
}
