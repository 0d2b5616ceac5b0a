//! Tests the redirect from `/` to the web console.

use std::io::Write as _;

const CETERA: &str = env!("CARGO_BIN_EXE_cetera");

#[test]
fn a_browser_is_redirected_to_the_console_if_it_is_on() {
    const BROWSER: &str = "text/html,application/xhtml+xml,*/*;q=0.8";
    for (flag, is_on) in [("--console=auto", true), ("--console=off", false)] {
        let cluster = cetera_testbed::Cluster::start(CETERA, 1, &[flag]);
        for (request, accept, redirects) in [
            ("GET /", BROWSER, is_on),
            ("HEAD /?a", "text/plain, TEXT/HTML; q=0.5", is_on),
            ("GET /", "*/*", false),
            ("GET /", "text/html;q=0", false),
            ("POST /", BROWSER, false),
            ("GET /other", BROWSER, false),
        ] {
            let mut stream = std::net::TcpStream::connect(cluster[0].address()).expect("it listens");
            let head =
                format!("{request} HTTP/1.1\r\nHost: localhost\r\nAccept: {accept}\r\nConnection: close\r\n\r\n");
            stream.write_all(head.as_bytes()).expect("it reads");
            let response = std::io::read_to_string(stream).expect("a response").to_lowercase();
            assert!(response.starts_with(if redirects { "http/1.1 302" } else { "http/1.1 404" }), "{head}{response}");
            assert_eq!(response.contains("location: /ui/\r"), redirects);
        }
    }
}
