//! The process that has one image on one machine. It follows the agent's orders, and outlives the agent.

use std::{
    fs::{self, File},
    io,
    os::unix::net::UnixStream,
    sync::{Arc, Mutex, OnceLock},
    thread,
    time::{Duration, Instant},
};

use rustix::mm::{MlockAllFlags, mlockall};

use crate::{
    Error, Order, Place, Status, control,
    device::{self, Disk},
    filesystem::{self, Mount},
    image, locked,
    pinned::Pinned,
    primary::Primary,
    replica::Replica,
    snapshot::{self, Origin},
};

/// Apps that don't flush lose this much at most.
const FLUSH_EVERY: Duration = Duration::from_secs(1);
/// The time until a mount or a growth is tried again.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

struct Helper {
    pinned: Pinned,
    place: Place,
    replica: Replica,
    primary: OnceLock<Arc<Primary>>,
    order: Mutex<Option<Order>>,
    /// What the main thread has to tell.
    status: Mutex<Status>,
    main: thread::Thread,
}

/// Turns this process into the helper. It must have no other threads yet. Exits at once if the place has a helper.
pub fn run(place: &Place) -> ! {
    match start(place).and_then(|helper| helper.map_or(Ok(()), |helper| helper.work())) {
        Ok(()) => std::process::exit(0),
        Err(error) => place.fail(&error),
    }
}

fn start(place: &Place) -> Result<Option<Arc<Helper>>, Error> {
    // The last process of a mount namespace unmounts everything, and would wait for its own device. With this file, the
    // kernel closes the device first, because it was opened later.
    std::mem::forget(File::open("/proc/self/ns/mnt")?);
    let lock = File::create(place.run.join("lock"))?;
    if lock.try_lock().is_err() {
        return Ok(None);
    }
    std::mem::forget(lock);
    withstand_memory_pressure();
    let own = place.clone();
    std::panic::set_hook(Box::new(move |panic| {
        own.fail(&Error::Program {
            program: "the helper".to_owned(),
            said: panic.to_string(),
        })
    }));
    filesystem::clean_up(place);
    snapshot::clean_up(place);
    let (pinned, place) = Pinned::enter(place)?;
    let helper = Arc::new(Helper {
        pinned,
        place: place.clone(),
        replica: Replica::new(place.disk.clone())?,
        primary: OnceLock::new(),
        order: Mutex::default(),
        status: Mutex::default(),
        main: thread::current(),
    });
    helper.replica.recover()?;
    let (own, primaries) = (helper.clone(), place.listen(Place::REPLICA)?);
    thread::spawn(move || {
        for stream in primaries.incoming().flatten() {
            let own = own.clone();
            thread::spawn(move || own.serve(&stream));
        }
    });
    let (own, agents) = (helper.clone(), place.listen(Place::CONTROL)?);
    // After an error, the agent asks again.
    thread::spawn(move || {
        agents
            .incoming()
            .flatten()
            .for_each(|stream| drop(own.answer(&stream)))
    });
    Ok(Some(helper))
}

/// Keeps the kernel from killing this process, dropping its code, or letting its allocations wait for its own device.
/// In a container, these calls may be forbidden.
fn withstand_memory_pressure() {
    let _ = rustix::process::configure_io_flusher_behavior(true);
    let _ = fs::write("/proc/self/oom_score_adj", "-1000");
    let _ = mlockall(MlockAllFlags::CURRENT | MlockAllFlags::ONFAULT);
}

impl Helper {
    fn serve(&self, stream: &UnixStream) -> io::Result<()> {
        self.replica.serve(stream, |term| {
            if self
                .primary
                .get()
                .is_some_and(|primary| primary.term() < term)
            {
                std::process::exit(0);
            }
        })
    }

    fn answer(&self, stream: &UnixStream) -> io::Result<()> {
        let (order, mut status) = (
            control::receive::<Option<Order>>(stream)?,
            locked(&self.status).clone(),
        );
        match (self.primary.get(), &order) {
            (Some(_), Some(Order::Abort)) => std::process::exit(0),
            (Some(primary), Some(Order::Serve(service))) => {
                primary.asked(Some(service), &mut status)
            }
            (Some(primary), _) => primary.asked(None, &mut status),
            (None, _) if self.replica.is_gone() => std::process::exit(0),
            (None, _) => {
                (status.image.header, status.image.is_fed) =
                    (self.replica.header(), self.replica.is_fed())
            }
        }
        if order.is_some() && *locked(&self.order) != order {
            *locked(&self.order) = order;
            self.main.unpark();
        }
        control::send(stream, &status)
    }

    fn order(&self) -> Option<Order> {
        locked(&self.order).clone()
    }

    fn work(&self) -> Result<(), Error> {
        loop {
            self.pinned.check()?;
            match self.order() {
                Some(Order::Serve(service)) => {
                    if let Some(claim) = service
                        .claim
                        .clone()
                        .map(|claim| claim.keeping(&self.replica.header(), &service.replicas))
                        && let Some(image) = self.replica.promote(&claim, service.size)?
                    {
                        let primary = self.primary.get_or_init(|| {
                            Primary::start(self.place.clone(), image, &claim, *service)
                        });
                        let origin = Arc::new(Origin::new(primary.clone()));
                        device::serve(origin.clone(), &filesystem::device_file(&self.place))?;
                        snapshot::serve(&self.place, origin)?;
                        return self.lead(primary);
                    }
                }
                Some(Order::Remove {
                    header,
                    is_abandoned,
                }) if !self.replica.is_fed() && self.replica.close(header)? => {
                    return Ok(image::discard(&self.place.disk, is_abandoned)?);
                }
                _ => {}
            }
            thread::park_timeout(FLUSH_EVERY);
        }
    }

    /// Keeps the image mounted, flushed and large enough, as long as the agent wants that.
    fn lead(&self, primary: &Primary) -> Result<(), Error> {
        let (mut mount, mut failure) = (None, None::<(Instant, String)>);
        let mut size = 0;
        while let Some(Order::Serve(service)) = self.order() {
            failure.take_if(|_| std::mem::replace(&mut size, service.size) != service.size);
            if primary.is_binding()
                && failure
                    .as_ref()
                    .is_none_or(|(at, _)| at.elapsed() > AGAIN_AFTER)
            {
                let result = match &mount {
                    None => Mount::new(&self.place, primary)
                        .map(|new| mount = Some(new))
                        .map_err(|error| format!("the image can't be mounted: {error}")),
                    Some(mount) => grow(primary, mount, service.size).map_err(|error| {
                        format!("the image is filling up, and can't grow: {error}")
                    }),
                };
                failure = result.err().map(|words| (Instant::now(), words));
            }
            locked(&self.status).is_mounted = mount.is_some();
            locked(&self.status).image.trouble = failure.clone().map(|(_, words)| words);
            mount.iter_mut().try_for_each(Mount::flush)?;
            self.pinned.check()?;
            thread::park_timeout(FLUSH_EVERY);
        }
        locked(&self.status).is_mounted = false;
        mount.map_or(Ok(()), |mount| mount.end().map(|()| primary.close()))
    }
}

fn grow(primary: &Primary, mount: &Mount, least: u64) -> Result<(), Error> {
    let Some(size) = mount.needed_size(primary.size(), least)? else {
        return Ok(());
    };
    if size > primary.size() {
        primary.grow(size)?;
    }
    mount.grow()
}
