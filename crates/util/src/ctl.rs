//! Provides the offline commands that etcdctl had until 3.5, which many backup scripts still run (contract T-40).

use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation, print};
use cetera_bolt::snapshot::Status;

pub use crate::directory::defrag;
pub use crate::restore::COMMAND as RESTORE;
use crate::{file_of, snapshot, unreadable};

pub const STATUS: Command = Command { run: Some(status), ..snapshot::STATUS };

/// Prints the status as 3.5 does: without the version, with every entry counted as a key, and with ASCII borders.
fn status(invocation: &Invocation) -> Result<(), Exit> {
    let (database, status) = snapshot::read(invocation)?;
    let mut total_keys = 0;
    let counted = database.check(|_, entry| {
        total_keys += u64::from(entry.is_some());
        Ok(())
    });
    counted.map_err(|error| unreadable(file_of(invocation), error))?;
    let [facts @ .., _version] = snapshot::describe(Status { total_keys, ..status });
    let text = crate::print::text(invocation, &facts)?;
    print(text.replace('─', "-").replace('│', "|").replace(|c: char| !c.is_ascii(), "+").as_bytes())
}
