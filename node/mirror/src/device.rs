//! Shows a disk as one file, by FUSE. A loop device then turns the file into a block device.

use std::{
    fs::File,
    io,
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, UNIX_EPOCH},
};

use fuser::{
    Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, INodeNo, InitFlags,
    KernelConfig, LockOwner, MountOption, OpenFlags, ReplyAttr, ReplyData, ReplyEmpty, ReplyOpen,
    ReplyWrite, Request, Session, SessionACL, WriteFlags,
};

use crate::frame::DATA_MAX;

/// One thread calls these methods, and only with ranges inside the disk.
pub trait Disk: Send + Sync {
    /// In bytes.
    fn size(&self) -> u64;
    /// Fills `data`.
    ///
    /// # Errors
    /// The kernel gets each error as `EIO`, also those of the other methods.
    fn read(&self, offset: u64, data: &mut [u8]) -> io::Result<()>;
    /// Later reads get these bytes, but a power cut may lose them.
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()>;
    /// No power cut loses the earlier writes.
    fn flush(&self) -> io::Result<()>;
}

/// Mounts a disk on a new file, and serves it on a new thread until it is unmounted. This process must not use the file:
/// if it were killed meanwhile, it would wait for itself for ever.
///
/// # Errors
/// If it can't be mounted.
pub fn serve(disk: Arc<dyn Disk>, file: &Path) -> io::Result<()> {
    File::create(file)?;
    let mut config = Config::default();
    config.acl = SessionACL::All;
    config.mount_options = vec![MountOption::FSName("shoal-mirror".to_owned())];
    let session = Session::new(Device(disk), file, &config)?;
    thread::Builder::new().spawn(|| session.run()).map(drop)
}

struct Device(Arc<dyn Disk>);

impl Filesystem for Device {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // With it, the parts of one write may arrive out of order.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        config
            .set_max_write(DATA_MAX as u32)
            .map(drop)
            .map_err(|_| io::ErrorKind::Unsupported.into())
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let (size, time) = (self.0.size(), UNIX_EPOCH);
        let attributes = FileAttr {
            ino,
            size,
            blocks: 0,
            atime: time,
            mtime: time,
            ctime: time,
            crtime: time,
            kind: FileType::RegularFile,
            perm: 0o600,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            flags: 0,
            blksize: 4_096,
        };
        reply.attr(&Duration::ZERO, &attributes);
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let mut data = vec![0; crate::index(self.0.size().saturating_sub(offset).min(size.into()))];
        match self.0.read(offset, &mut data) {
            Ok(()) => reply.data(&data),
            Err(_) => reply.error(Errno::EIO),
        }
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match offset.saturating_add(data.len() as u64) <= self.0.size()
            && self.0.write(offset, data).is_ok()
        {
            true => reply.written(data.len() as u32),
            false => reply.error(Errno::EIO),
        }
    }

    fn fsync(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        match self.0.flush() {
            Ok(()) => reply.ok(),
            Err(_) => reply.error(Errno::EIO),
        }
    }
}
