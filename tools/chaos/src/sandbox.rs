//! Isolates a run in network namespaces, one per member and one for the clients, and in a mount namespace for small
//! disks. They disappear with the run's processes.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use cetera_testbed::process::Place;

/// The clients' address in the private network.
const CLIENTS: &str = "10.77.0.1";
/// The ports of every member in the private network.
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

/// The addresses and capabilities of a run.
#[derive(Debug)]
pub struct Sandbox {
    places: Vec<Place>,
    /// Whether namespaces are in use, so that members have their own addresses and disks can be mounted.
    pub isolated: bool,
    /// Whether packets can be dropped.
    pub filter: bool,
    /// One warning for each missing capability.
    pub missing: Vec<String>,
}

impl Sandbox {
    /// Enters new namespaces, or falls back to loopback ports. The process must still be single-threaded.
    pub fn enter(members: usize) -> Result<Sandbox, String> {
        let mut missing = Vec::new();
        let mut places = match isolate().and_then(|()| connect(members)) {
            Ok(places) => places,
            Err(reason) => {
                missing.push(format!(
                    "cannot create namespaces ({reason}); run as root to test packet loss and full disks"
                ));
                on_loopback(members)?
            }
        };
        let isolated = missing.is_empty();
        let filter = isolated && Command::new("nft").arg("--version").stdout(Stdio::null()).status().is_ok();
        if isolated && !filter {
            missing.push("`nft` was not found; run `apt install nftables` to test packet loss".to_owned());
        }
        for (n, place) in places.iter_mut().enumerate() {
            place.name = format!("m{n}");
        }
        Ok(Sandbox { places, isolated, filter, missing })
    }

    /// Uses loopback ports, even if namespaces are available.
    pub fn on_loopback(members: usize) -> Result<Sandbox, String> {
        let places = Place::group(members, 0).map_err(|error| error.to_string())?;
        Ok(Sandbox { places, isolated: false, filter: false, missing: Vec::new() })
    }

    /// Returns the members' addresses. Their `cluster` field may not be set yet.
    pub fn places(&self) -> &[Place] {
        &self.places
    }

    /// Returns the clients' address.
    pub fn clients(&self) -> &'static str {
        if self.isolated { CLIENTS } else { "127.0.0.1" }
    }

    /// Returns a member's address in an isolated sandbox.
    pub fn host(&self, member: usize) -> String {
        host(member)
    }

    /// Replaces the packet filter of a member's namespace with `nft` rules.
    pub fn filter(&self, member: usize, rules: &str) -> Result<(), String> {
        run(Command::new("nft").args(["-f", "-"]), self.places[member].network.as_deref(), Some(rules))
    }
}

fn host(member: usize) -> String {
    format!("10.77.0.{}", 11 + member)
}

/// A mounted tmpfs or disk image.
#[derive(Debug)]
pub struct SmallDisk {
    path: std::ffi::CString,
}

impl SmallDisk {
    /// Like [`SmallDisk::mount`], with a loop device that has a new file system of this kind.
    pub fn format(dir: &Path, bytes: u64, file_system: &str) -> Result<SmallDisk, String> {
        let image = dir.with_extension("image");
        let created = std::fs::create_dir_all(dir).and_then(|()| File::create(&image)?.set_len(bytes));
        created.map_err(|error| format!("{}: {error}", image.display()))?;
        cetera_testbed::shell::run(Command::new(format!("mkfs.{file_system}")).arg("-q").arg(&image))?;
        cetera_testbed::shell::run(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(dir))?;
        let disk = SmallDisk { path: c_path(dir)? };
        std::fs::remove_file(&image).map_err(|error| format!("{}: {error}", image.display()))?;
        Ok(disk)
    }

    /// Creates `dir` and mounts a tmpfs of `bytes` there. The sandbox must be isolated.
    pub fn mount(dir: &Path, bytes: u64) -> Result<SmallDisk, String> {
        std::fs::create_dir_all(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let path = c_path(dir)?;
        let options = std::ffi::CString::new(format!("size={bytes},mode=700")).map_err(|error| error.to_string())?;
        // SAFETY: all pointers are to NUL-terminated strings that outlive the call.
        let code =
            unsafe { libc::mount(c"tmpfs".as_ptr(), path.as_ptr(), c"tmpfs".as_ptr(), 0, options.as_ptr().cast()) };
        os_result(code).map_err(|error| format!("cannot mount a tmpfs at {}: {error}", dir.display()))?;
        Ok(SmallDisk { path })
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // SAFETY: the pointer is to a NUL-terminated string. The call fails only if nothing is mounted.
        let _ = unsafe { libc::umount2(self.path.as_ptr(), libc::MNT_DETACH) };
    }
}

fn c_path(path: &Path) -> Result<std::ffi::CString, String> {
    use std::os::unix::ffi::OsStrExt as _;
    std::ffi::CString::new(path.as_os_str().as_bytes()).map_err(|error| error.to_string())
}

fn os_result(code: libc::c_int) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Enters new network and mount namespaces.
fn isolate() -> Result<(), String> {
    let threads = std::fs::read_dir("/proc/self/task").map_or(1, |tasks| tasks.count());
    assert_eq!(threads, 1, "unshare affects only the calling thread, so there must be no other");
    // SAFETY: unshare changes this thread, the only one.
    os_result(unsafe { libc::unshare(libc::CLONE_NEWNS | libc::CLONE_NEWNET) }).map_err(|error| error.to_string())?;
    // SAFETY: the pointers are null or to NUL-terminated strings.
    let private = unsafe {
        libc::mount(
            std::ptr::null(),
            c"/".as_ptr(),
            std::ptr::null(),
            libc::MS_REC | libc::MS_PRIVATE,
            std::ptr::null(),
        )
    };
    os_result(private).map_err(|error| format!("cannot make the mounts private: {error}"))
}

/// Creates a bridge, and connects a new namespace to it for each member.
fn connect(members: usize) -> Result<Vec<Place>, String> {
    ip(&["link", "set", "lo", "up"], None)?;
    ip(&["link", "add", "hub", "type", "bridge"], None)?;
    ip(&["addr", "add", &format!("{CLIENTS}/24"), "dev", "hub"], None)?;
    ip(&["link", "set", "hub", "up"], None)?;
    (0..members).map(connect_member).collect()
}

fn connect_member(member: usize) -> Result<Place, String> {
    let network = std::thread::spawn(|| {
        // SAFETY: unshare changes this thread, which ends here.
        os_result(unsafe { libc::unshare(libc::CLONE_NEWNET) })?;
        File::open("/proc/thread-self/ns/net")
    });
    let network = network.join().expect("opening a file does not panic").map_err(|error| error.to_string())?;
    let address = host(member);
    let outer = format!("member{member}");
    ip(&["link", "add", &outer, "type", "veth", "peer", "name", "eth0"], None)?;
    ip(&["link", "set", &outer, "master", "hub", "up"], None)?;
    let path = format!("/proc/{}/fd/{}", std::process::id(), network.as_raw_fd());
    ip(&["link", "set", "eth0", "netns", &path], None)?;
    ip(&["link", "set", "lo", "up"], Some(&network))?;
    ip(&["addr", "add", &format!("{address}/24"), "dev", "eth0"], Some(&network))?;
    ip(&["link", "set", "eth0", "up"], Some(&network))?;
    let network = Some(Arc::new(network));
    let (client, peer) = (format!("{address}:{CLIENT_PORT}"), format!("{address}:{PEER_PORT}"));
    Ok(Place { name: String::new(), client, advertised: peer.clone(), peer, cluster: String::new(), network })
}

fn on_loopback(members: usize) -> Result<Vec<Place>, String> {
    (0..members).map(|_| Place::alone().map_err(|error| error.to_string())).collect()
}

fn ip(args: &[&str], network: Option<&File>) -> Result<(), String> {
    run(Command::new("ip").args(args), network, None)
}

/// Runs a program in a network namespace.
fn run(command: &mut Command, network: Option<&File>, input: Option<&str>) -> Result<(), String> {
    let name = format!("{command:?}");
    if let Some(network) = network.map(|network| network.as_raw_fd()) {
        // SAFETY: setns changes the new process only and is async-signal-safe; the file outlives the call.
        unsafe {
            command.pre_exec(move || os_result(libc::setns(network, libc::CLONE_NEWNET)));
        }
    }
    let stdin = if input.is_some() { Stdio::piped() } else { Stdio::null() };
    let child = command.stdin(stdin).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| format!("{name}: {error}"))?;
    if let (Some(input), Some(mut stdin)) = (input, child.stdin.take()) {
        stdin.write_all(input.as_bytes()).map_err(|error| format!("{name}: {error}"))?;
    }
    let out = child.wait_with_output().map_err(|error| format!("{name}: {error}"))?;
    match out.status.success() {
        true => Ok(()),
        false => Err(format!("{name}: {}", String::from_utf8_lossy(&out.stderr).trim())),
    }
}
