//! Sends one query to one name server, over UDP and then over TCP if the response is truncated.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use simple_dns::rdata::{OPT, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE, header_buffer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use crate::config::Config;

/// The UDP response size that a query advertises, which avoids IP fragmentation.
const UDP_BYTES_ADVERTISED: u16 = 1232;
/// The receive buffer is larger, because some servers ignore the advertised size.
const UDP_BYTES_MAX: usize = 4096;

/// Returns the records of type `kind`, or none if the server says that there are none.
///
/// An error means that the caller should try the next server.
pub(crate) async fn exchange(
    config: &Config,
    server: SocketAddr,
    id: u16,
    name: &str,
    kind: TYPE,
) -> io::Result<Vec<RData<'static>>> {
    let mut query = Packet::new_query(id);
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(Name::new_unchecked(name), kind.into(), CLASS::IN.into(), false));
    *query.opt_mut() = Some(OPT { opt_codes: Vec::new(), udp_packet_size: UDP_BYTES_ADVERTISED, version: 0, flags: 0 });
    let bytes = query.build_bytes_vec().map_err(|_| io::Error::other("cannot marshal DNS message"))?;
    let timed_out = |_| io::Error::other("i/o timeout");
    if !config.tcp_only
        && let Some(response) = timeout(config.timeout, over_udp(server, &query, &bytes)).await.map_err(timed_out)??
    {
        return records(&response, kind);
    }
    let response = timeout(config.timeout, over_tcp(server, &bytes)).await.map_err(timed_out)??;
    if !is_response_to(&query, &response) {
        return Err(io::Error::other("invalid DNS response"));
    }
    records(&response, kind)
}

/// Returns the response, or `None` if it is truncated. Skips unrelated datagrams, which may be forged.
async fn over_udp(server: SocketAddr, query: &Packet<'_>, bytes: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let any: IpAddr = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(bytes).await?;
    let mut buffer = vec![0; UDP_BYTES_MAX];
    loop {
        let len = socket.recv(&mut buffer).await?;
        let response = &buffer[..len];
        // A truncated response may end in the middle of a record, so only its header can be checked.
        if len >= 12
            && header_buffer::id(response).is_ok_and(|id| id == query.id())
            && header_buffer::has_flags(response, PacketFlag::RESPONSE | PacketFlag::TRUNCATION).unwrap_or(false)
        {
            return Ok(None);
        }
        if is_response_to(query, response) {
            return Ok(Some(response.to_vec()));
        }
    }
}

async fn over_tcp(server: SocketAddr, bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(&[&(bytes.len() as u16).to_be_bytes()[..], bytes].concat()).await?;
    let mut response = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut response).await?;
    Ok(response)
}

fn is_response_to(query: &Packet<'_>, response: &[u8]) -> bool {
    let Ok(response) = Packet::parse(response) else { return false };
    let ([asked], [echoed]) = (&query.questions[..], &response.questions[..]) else { return false };
    response.id() == query.id()
        && response.has_flags(PacketFlag::RESPONSE)
        && (echoed.qtype, echoed.qclass) == (asked.qtype, asked.qclass)
        && echoed.qname.to_string().eq_ignore_ascii_case(&asked.qname.to_string())
}

fn records(response: &[u8], kind: TYPE) -> io::Result<Vec<RData<'static>>> {
    let response = Packet::parse(response).map_err(|_| io::Error::other("cannot unmarshal DNS message"))?;
    // An empty response says nothing if the server is neither authoritative nor recursive.
    let is_lame = response.answers.is_empty()
        && response.additional_records.is_empty()
        && response.opt().is_none()
        && !response.has_flags(PacketFlag::AUTHORITATIVE_ANSWER)
        && !response.has_flags(PacketFlag::RECURSION_AVAILABLE);
    match response.rcode() {
        RCODE::NameError => Ok(Vec::new()),
        RCODE::NoError if is_lame => Err(io::Error::other("lame referral")),
        // The owner name is not checked, because a CNAME record may precede the records.
        RCODE::NoError => {
            let answers = response.answers.into_iter().map(|answer| answer.rdata);
            Ok(answers.filter(|data| data.type_code() == kind).map(RData::into_owned).collect())
        }
        _ => Err(io::Error::other("server misbehaving")),
    }
}
