//! The TUN device. With its offloads, one system call moves up to 64 KiB of a connection.

use std::{
    io,
    sync::{Mutex, PoisonError},
};

use tokio::io::{Interest, unix::AsyncFd};
use tun_rs::{DeviceBuilder, GROTable, IDEAL_BATCH_SIZE, SyncDevice, VIRTIO_NET_HDR_LEN};

use super::wire::MTU;

/// Room for packets that are joined into one.
const JOINED: usize = 2 * VIRTIO_NET_HDR_LEN + u16::MAX as usize;
/// The number of packets that wait in the kernel while the agent is busy.
const QUEUE: u32 = 1_000;

pub(super) struct Device {
    file: AsyncFd<SyncDevice>,
    writing: Mutex<(GROTable, Vec<Vec<u8>>)>,
}

pub(super) struct ReadBuffers {
    joined: Vec<u8>,
    packets: Vec<[u8; MTU as usize]>,
    sizes: Vec<usize>,
}

impl ReadBuffers {
    pub(super) fn new() -> Self {
        Self {
            joined: vec![0; JOINED],
            packets: vec![[0; MTU as usize]; IDEAL_BATCH_SIZE],
            sizes: vec![0; IDEAL_BATCH_SIZE],
        }
    }
}

impl Device {
    /// Creates the device, or takes over that of an earlier run.
    #[expect(
        deprecated,
        reason = "its successor is unsafe, and this call is sound: the value owns its descriptor"
    )]
    pub(super) fn open(name: &str) -> io::Result<Self> {
        let device = DeviceBuilder::new()
            .name(name)
            .mtu(MTU)
            .offload(true)
            .build_sync()?;
        device.persist()?;
        device.set_tx_queue_len(QUEUE)?;
        device.set_nonblocking(true)?;
        Ok(Self {
            file: AsyncFd::with_interest(device, Interest::READABLE)?,
            writing: Mutex::default(),
        })
    }

    /// Waits for packets, and passes on about `limit` at most. None stands for one that can't be read.
    ///
    /// # Errors
    /// If the device was deleted.
    pub(super) async fn read(
        &self,
        buffers: &mut ReadBuffers,
        limit: usize,
        mut each: impl FnMut(Option<&[u8]>),
    ) -> io::Result<()> {
        let (mut ready, mut count) = (
            self.file
                .ready(Interest::READABLE | Interest::ERROR)
                .await?,
            0,
        );
        let ReadBuffers {
            joined,
            packets,
            sizes,
        } = buffers;
        while count < limit {
            match ready.try_io(|file| file.get_ref().recv_multiple(joined, packets, sizes, 0)) {
                Ok(Ok(read)) => {
                    count += read.max(1);
                    for (packet, size) in packets.iter_mut().zip(&sizes[..read]) {
                        mend_checksum(packet);
                        each(packet.get(..*size));
                    }
                }
                Ok(Err(error)) if error.raw_os_error() == Some(nix::libc::EBADFD) => {
                    return Err(error);
                }
                Ok(Err(_)) => {
                    count += 1;
                    each(None);
                }
                Err(_would_block) => break,
            }
        }
        Ok(())
    }

    pub(super) fn write(&self, packets: &[&[u8]]) -> io::Result<()> {
        let (table, buffers) = &mut *self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        buffers.resize_with(buffers.len().max(packets.len()), || {
            Vec::with_capacity(JOINED)
        });
        for (buffer, packet) in buffers.iter_mut().zip(packets) {
            buffer.clear();
            buffer.resize(VIRTIO_NET_HDR_LEN, 0);
            buffer.extend_from_slice(packet);
        }
        self.file
            .get_ref()
            .send_multiple(table, &mut buffers[..packets.len()], VIRTIO_NET_HDR_LEN)
            .map(drop)
    }
}

/// IPv6 drops a UDP packet whose checksum is 0, which must be written as all ones (RFC 8200, section 8.1). tun-rs does
/// that only for packets that it splits.
fn mend_checksum(packet: &mut [u8; MTU as usize]) {
    let is_udp_in_ipv6 = packet[0] >> 4 == 6 && i32::from(packet[6]) == nix::libc::IPPROTO_UDP;
    if is_udp_in_ipv6 && packet[46..48] == [0, 0] {
        packet[46..48].fill(0xff);
    }
}
