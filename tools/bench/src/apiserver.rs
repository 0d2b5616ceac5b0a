//! Measures a real Kubernetes API server that stores its objects in one member, over mutual TLS.

mod pods;
mod requests;
mod restart;
mod server;

use std::path::PathBuf;
use std::time::Duration;

use cetera_testbed::cli::{Arg, ArgMatches, option, value};

use self::requests::Phases;
use self::server::Api;
use crate::operations::TIMEOUT;
use crate::suite::members::{Members, Transport, large_quota};
use crate::suite::results::Figures;
use crate::suite::{Benchmark, Job, setting, window};

/// The benchmark's settings.
#[derive(Debug)]
pub struct ApiServer {
    program: PathBuf,
    window: Duration,
    pods: usize,
    writes_per_second: f64,
    lists_per_second: f64,
}

impl Benchmark for ApiServer {
    const NAME: &str = "apiserver";
    const ABOUT: &str = "Measure the latency and restart time of a real Kubernetes API server";
    const PARTS: &[&str] = &["writes", "lists", "restart"];

    fn args() -> Vec<Arg> {
        vec![
            option::<PathBuf>("kube-apiserver", "API server to run").default_value("kube-apiserver"),
            setting::<f64>("seconds", "Measured time per phase", "10", "1"),
            setting::<usize>("pods", "Pods in `restart`", "50000", "1000"),
            option::<f64>("writes", "Pod writes per second").default_value("100"),
            option::<f64>("lists", "ConfigMap lists per second").default_value("20"),
        ]
    }

    fn read(args: &ArgMatches) -> Result<ApiServer, String> {
        let pods = value(args, "pods");
        if !(pods::PER_NODE..=pods::MAX).contains(&pods) {
            return Err(format!("--pods must be between {} and {}", pods::PER_NODE, pods::MAX));
        }
        Ok(ApiServer {
            program: value(args, "kube-apiserver"),
            window: window(args)?,
            pods,
            writes_per_second: value(args, "writes"),
            lists_per_second: value(args, "lists"),
        })
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let members = Members::start(job, 1, Transport::MutualTls, &[large_quota()]).await?;
        let store = members.first();
        let start = async || Api::start(&self.program, job.dir, &store.address()).await;
        let work = async {
            let api = start().await?;
            pods::create_namespace(&api).await?;
            let phases = Phases { api: &api, store, window: self.window };
            match job.part {
                "writes" => phases.writes(self.writes_per_second, figures).await,
                "lists" => phases.lists(self.writes_per_second, self.lists_per_second, figures).await,
                _ => restart::run(api, start, store, self.pods, figures).await,
            }
        };
        members.guard(TIMEOUT, work).await
    }
}
