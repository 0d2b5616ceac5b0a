//! Serves scripted HTTP responses on loopback.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::spawn;

pub(in crate::store) struct Mock {
    pub(in crate::store) url: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    /// `respond` maps the head of a request to the raw response. The connection then stays open until the client closes
    /// it, so an incomplete response stalls.
    pub(in crate::store) fn start(respond: impl Fn(&str) -> String + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Self { url: format!("http://{}", listener.local_addr().unwrap()), requests: Arc::default() };
        let requests = mock.requests.clone();
        let respond = Arc::new(move |head: &str| {
            requests.lock().unwrap().push(head.to_owned());
            respond(head)
        });
        spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let respond = respond.clone();
                spawn(move || serve(&stream, &*respond));
            }
        });
        mock
    }

    pub(in crate::store) fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

pub(in crate::store) fn response(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\nConnection: close\r\nETag: \"1\"\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

pub(in crate::store) fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

fn serve(mut stream: &TcpStream, respond: &dyn Fn(&str) -> String) -> io::Result<u64> {
    let (mut input, mut head) = (BufReader::new(stream), String::new());
    if input.fill_buf()?.first().is_some_and(u8::is_ascii_uppercase) {
        while input.read_line(&mut head)? > 2 {}
    }
    let len = header(&head, "content-length").map_or(0, |len| len.parse().unwrap());
    io::copy(&mut input.by_ref().take(len), &mut io::sink())?;
    stream.write_all(respond(&head).as_bytes())?;
    io::copy(&mut input, &mut io::sink())
}
