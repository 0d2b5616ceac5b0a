//! Starts etcd or Cetera on free ports with a temporary data directory.

use crate::transport::{Launcher, Target};
use cetera_testbed::Member;
use cetera_testbed::calls::{BoxFuture, Transport};
use cetera_testbed::grpc::GrpcTransport;
use cetera_testbed::wait::TIMEOUT;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Small segments make Cetera write less at startup and rotate files in a short run. etcd ignores these variables.
pub(crate) const SMALL_FILES: [(&str, &str); 2] =
    [("CETERA_TEST_WAL_SEGMENT_BYTES", "1048576"), ("CETERA_TEST_LOG_SEGMENT_BYTES", "1048576")];

/// Starts one server process per script.
pub struct ProcessLauncher {
    binary: PathBuf,
    is_cetera: bool,
}

impl ProcessLauncher {
    /// `binary` must understand etcd's flags.
    pub fn new(binary: &Path) -> ProcessLauncher {
        // Only etcd names a Go release. If the program cannot run, the launch reports why.
        let version = std::process::Command::new(binary).arg("--version").output();
        let is_cetera = version.is_ok_and(|it| !String::from_utf8_lossy(&it.stdout).contains("Go Version: go"));
        ProcessLauncher { binary: binary.to_owned(), is_cetera }
    }
}

impl Launcher for ProcessLauncher {
    fn launch(&self, flags: Vec<String>) -> BoxFuture<'_, Result<Box<dyn Target>, String>> {
        Box::pin(async move {
            let mut member = Member::alone(&self.binary, "parity", &[]);
            (member.launch.flags, member.launch.log_level) = (flags, "error");
            SMALL_FILES.into_iter().for_each(|(name, bytes)| member.launch.set_env(name, bytes));
            let transport = serve(&member).await?;
            Ok(Box::new(Running { member, transport }) as Box<dyn Target>)
        })
    }

    fn is_cetera(&self) -> bool {
        self.is_cetera
    }
}

struct Running {
    member: Member,
    transport: Arc<GrpcTransport>,
}

/// Starts or restarts the server, and connects once it is ready.
async fn serve(member: &Member) -> Result<Arc<GrpcTransport>, String> {
    member.check_running()?;
    member.try_start(&member.launch)?;
    member.try_ready(TIMEOUT).await?;
    GrpcTransport::connect(member.address()).await.map(Arc::new)
}

impl Target for Running {
    fn transport(&self) -> Arc<dyn Transport> {
        self.transport.clone()
    }

    fn restart(&mut self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            self.transport = serve(&self.member).await?;
            Ok(())
        })
    }
}
