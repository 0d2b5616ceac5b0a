//! Compares the shape of a server's streams with etcd's, under concurrency and faults.
//!
//! Each scenario runs on a cluster of each server, and reduces its streams to properties that timing cannot change.
//! To show that a response is absent, it reads up to a later one.

mod control;
mod deployment;
mod differences;
mod disruptions;
mod gateway;
mod grouping;
mod message;
mod quorum;
mod shape;
mod stream;
mod writes;

use std::path::Path;

use crate::process::ProcessLauncher;
use crate::transport::Launcher as _;
use deployment::Deployment;
use shape::Shape;

/// Runs the scenarios on both programs, and prints each property. Returns whether all have their expected values.
pub fn compare(etcd: &Path, server: &Path) -> Result<bool, String> {
    let is_cetera = |program| ProcessLauncher::new(program).is_cetera();
    if is_cetera(etcd) {
        return Err(format!("{} is not etcd; pass the output of ./scripts/etcd to --etcd", etcd.display()));
    }
    let is_cetera = is_cetera(server);
    let [reference, actual] = std::thread::scope(|scope| {
        let runs = [(etcd, scope.spawn(|| observe(etcd, false))), (server, scope.spawn(|| observe(server, is_cetera)))];
        runs.map(|(program, run)| run.join().map_err(|_| format!("a scenario did not finish on {}", program.display())))
    });
    let (reference, actual) = (reference?, actual?);
    let failures = actual.check(&reference, if is_cetera { differences::INTENTIONAL } else { &[] });
    print!("{actual}");
    failures.iter().for_each(|failure| println!("FAILED {failure}"));
    println!("{} values compared, {} failed", actual.count(), failures.len());
    Ok(failures.is_empty())
}

fn observe(program: &Path, is_cetera: bool) -> Shape {
    let (deployment, mut shape) = (Deployment::start(program, is_cetera), Shape::default());
    // The first one needs all earlier streams to be closed, and etcd occasionally keeps one after a burst. The last one
    // shortens election timeouts, which the others do not tolerate.
    for run in [disruptions::run, grouping::run, control::run, quorum::run] {
        run(&deployment, &mut shape);
    }
    shape
}
