//! Reserves a loopback port for a server, including while the server is stopped.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

use socket2::{Domain, Socket, Type};

/// A loopback port held by a socket that is bound but not listening.
///
/// The kernel does not hand the port to anyone else and refuses connections to it, but the server can still listen on
/// it. Only Linux allows that, so on other systems the port is released as soon as it has been chosen.
pub(crate) struct Port {
    number: u16,
    _socket: Option<Socket>,
}

impl Port {
    /// Reserves the given port, or a free one if `number` is 0.
    pub(crate) fn take(number: u16) -> io::Result<Port> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        // The server's listener sets this too; both sockets need it to share the port.
        socket.set_reuse_address(true)?;
        socket.bind(&SocketAddrV4::new(Ipv4Addr::LOCALHOST, number).into())?;
        let number = socket.local_addr()?.as_socket().expect("an IP address").port();
        Ok(Port { number, _socket: cfg!(target_os = "linux").then_some(socket) })
    }

    pub(crate) fn number(&self) -> u16 {
        self.number
    }
}
