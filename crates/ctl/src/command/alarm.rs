//! Implements `alarm list` and `alarm disarm`.

use super::MAINTENANCE;
use crate::connect::Session;
use crate::printer::Output;
use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation};
use cetera_proto::etcdserverpb::alarm_request::AlarmAction;
use cetera_proto::etcdserverpb::{AlarmMember, AlarmRequest};

pub(super) const COMMAND: Command = Command {
    usage: "alarm <subcommand>",
    short: "Alarm related commands. Use `etcdctl alarm --help` to see subcommands",
    long: "Alarm related commands",
    group: MAINTENANCE,
    children: &[Command::new("disarm", "Disarms all alarms", disarm), Command::new("list", "Lists all alarms", list)],
    ..Command::EMPTY
};

pub(super) const LIST: AlarmRequest = AlarmRequest { action: AlarmAction::Get as i32, member_id: 0, alarm: 0 };

fn disarm(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "alarm disarm command accepts no arguments")?;
    let session = Session::open(invocation)?;
    let mut response = session.call(&LIST)?;
    for AlarmMember { member_id, alarm } in std::mem::take(&mut response.alarms) {
        let disarmed = session.call(&AlarmRequest { action: AlarmAction::Deactivate as i32, member_id, alarm })?;
        response.alarms.extend(disarmed.alarms);
    }
    session.show(&Output::Alarm(&response))
}

fn list(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "alarm list command accepts no arguments")?;
    let session = Session::open(invocation)?;
    let response = session.call(&LIST)?;
    session.show(&Output::Alarm(&response))
}
