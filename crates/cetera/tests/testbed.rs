//! Tests the cluster fixture that the other tests rely on.

use cetera_testbed::Cluster;
use cetera_testbed::cluster::try_settle;

use crate::ctl::Ctl as _;
use crate::programs::CETERA;

#[tokio::test]
async fn a_cluster_settles_after_a_leader_kill_and_reports_an_exited_member() {
    let cluster = Cluster::start(CETERA, 3, &[]);
    let old = cluster.settle();
    cluster[old].kill();
    let new = cluster.settle();
    assert_ne!(new, old);
    cluster[new].client().put("key", "value").expect("the new leader accepts a write");

    cluster[old].start();
    cluster.settle();
    cluster.iter().for_each(|member| assert_eq!(member.line("get key --consistency=s"), "key value"));

    cluster[old].start_with(&["--election-timeout=1"]);
    let error = try_settle(&cluster).await.expect_err("the member exits");
    assert!(error.starts_with(&format!("{} exited", cluster[old].name())), "{error}");
    assert!(error.contains("--election-timeout"), "{error}");
}
