//! What is left of servers that are gone: nothing. The one test of this process, which counts all that is there.

#![cfg(target_os = "linux")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicIsize, Ordering};

use cetera_etcd::Client;
use cetera_testbed::wait::eventually;
use cetera_testing::Server;
use tokio::runtime::Builder;

/// The system's allocator, with the number of bytes that are in use.
struct Counting;

static IN_USE: AtomicIsize = AtomicIsize::new(0);

// SAFETY: every call is passed on as it is.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        IN_USE.fetch_add(layout.size() as isize, Ordering::Relaxed);
        // SAFETY: as above.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        IN_USE.fetch_sub(layout.size() as isize, Ordering::Relaxed);
        // SAFETY: as above.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn entries(directory: &str) -> usize {
    std::fs::read_dir(directory).expect("Linux has it").count()
}

/// Threads, open files, bytes.
fn in_use() -> (usize, usize, isize) {
    (entries("/proc/self/task"), entries("/proc/self/fd"), IN_USE.load(Ordering::Relaxed))
}

/// A server with a client that is still connected when it goes.
fn use_one(number: usize) {
    let server = Server::start().expect("a server");
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let client = Client::new(server.endpoint()).expect("an address");
        client.put("number", number.to_string()).await.expect("written");
        if number.is_multiple_of(10) {
            server.restart().expect("the same port");
        }
        let client = Client::new(server.endpoint()).expect("an address");
        assert_eq!(client.get("number").await.expect("read").kvs[0].value, number.to_string());
        drop(server);
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn two_hundred_servers_leak_nothing() {
    // What a process makes once.
    (0..20).for_each(use_one);
    let before = in_use();
    (0..200).for_each(use_one);
    // Either count may include threads of the last server that are still exiting.
    eventually(&format!("threads, open files and bytes to return to {before:?}"), || {
        let after = in_use();
        (after.0 <= before.0 && after.1 <= before.1 && after.2 - before.2 < 200 * 100).then_some(()).ok_or(after)
    });
}
