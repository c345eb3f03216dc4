//! Forwards DNS questions to other servers unchanged, and returns their answers.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UdpSocket},
    time::timeout,
};

/// Timeout for one server.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// The maximum size of a UDP answer, in bytes.
const PACKET_MAX: usize = 4_096;

/// The protocol over which a question came. The question is forwarded over the same protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    /// UDP.
    Udp,
    /// TCP.
    Tcp,
}

/// Asks these servers in turn, and returns the first answer. Returns `None` if no server has answered.
pub(super) async fn pass_on(
    question: &[u8],
    servers: &[SocketAddr],
    transport: Transport,
) -> Option<Vec<u8>> {
    let mut failure = None;
    for server in servers {
        let asked = async {
            match transport {
                Transport::Udp => by_packets(question, *server).await,
                Transport::Tcp => by_stream(question, *server).await,
            }
        };
        match timeout(ANSWER_TIME_MAX, asked).await {
            // As in Docker, the next server is asked after SERVFAIL (2) and REFUSED (5).
            Ok(Ok(answer))
                if answer
                    .get(3)
                    .is_some_and(|flags| matches!(flags & 0xf, 2 | 5)) =>
            {
                failure = Some(answer)
            }
            Ok(Ok(answer)) => return Some(answer),
            Ok(Err(error)) => {
                tracing::debug!(target: crate::NAMES_LOG, %server, %error, "can't ask a DNS server")
            }
            Err(_) => {
                tracing::debug!(target: crate::NAMES_LOG, %server, "a DNS server does not answer in time")
            }
        }
    }
    failure
}

async fn by_packets(question: &[u8], server: SocketAddr) -> io::Result<Vec<u8>> {
    let any: SocketAddr = match server {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    // A connected socket with its own port: it receives packets from this server only.
    let socket = UdpSocket::bind(any).await?;
    socket.connect(server).await?;
    socket.send(question).await?;
    let mut answer = vec![0; PACKET_MAX];
    loop {
        let size = socket.recv(&mut answer).await?;
        if size >= 2 && answer[..2] == question[..2] {
            answer.truncate(size);
            return Ok(answer);
        }
    }
}

async fn by_stream(question: &[u8], server: SocketAddr) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    write(&mut stream, question).await?;
    read(&mut stream).await
}

/// Reads a message after its length, which has two bytes (RFC 1035, section 4.2.2).
pub(super) async fn read(stream: &mut (impl AsyncReadExt + Unpin)) -> io::Result<Vec<u8>> {
    let size = stream.read_u16().await?;
    let mut message = vec![0; usize::from(size)];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

/// Writes the length of a message, then the message.
pub(super) async fn write(
    stream: &mut (impl AsyncWriteExt + Unpin),
    message: &[u8],
) -> io::Result<()> {
    let size = u16::try_from(message.len())
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "the message is too long"))?;
    stream.write_u16(size).await?;
    stream.write_all(message).await
}
