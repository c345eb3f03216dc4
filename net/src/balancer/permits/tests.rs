//! Which connections get a permit, and which ones are closed for them.

use tokio::time::{advance, sleep};

use super::*;

fn client(service: u128, last: u8) -> Party {
    let address = IpAddr::from([192, 0, 2, last]);
    Party::of(None, Some(ServiceId(service)), Some(address))
}

fn container(service: u128, last: u8) -> Party {
    let address = IpAddr::from([10, 0, 0, last]);
    let network = Some(NetworkId(1));
    Party::of(network, Some(ServiceId(service)), Some(address))
}

/// Opens a connection that lasts until it is closed for another one. Returns `None` if it gets no permit.
async fn connect(permits: &Arc<Permits>, party: Party) -> Option<Arc<Holder>> {
    let permit = permits.take(party).await?;
    let holder = permit.holder.clone();
    tokio::spawn(permit.serve(std::future::pending::<()>()));
    Some(holder)
}

async fn many(permits: &Arc<Permits>, party: Party, number: usize) -> Vec<Arc<Holder>> {
    let mut all = Vec::new();
    for _ in 0..number {
        all.extend(connect(permits, party).await);
    }
    all
}

fn closed(all: &[Arc<Holder>]) -> Vec<usize> {
    let is_closed = |at: &usize| all[*at].is_closing.load(Ordering::Relaxed);
    (0..all.len()).filter(is_closed).collect()
}

#[tokio::test(start_paused = true)]
async fn idle_connections_of_one_client_do_not_block_others() {
    let permits = Permits::new(16, 8);
    let idle = many(&permits, client(1, 66), 100).await;
    assert_eq!(
        idle.len(),
        8,
        "nothing is closed for the client that holds everything"
    );
    // The connections are in use, but other clients still get their share.
    let others = [1, 2, 3].map(|last| client(1, last));
    for other in others {
        assert!(connect(&permits, other).await.is_some());
    }
    assert_eq!(closed(&idle).len(), 3);
    advance(IDLE_AFTER).await;
    idle[4].used.touch();
    // The flood continues, and replaces only its own connections.
    let more = many(&permits, client(1, 66), 4).await;
    assert_eq!((more.len(), closed(&idle).contains(&4)), (4, false));
    let held = permits.held();
    for other in others {
        assert!(held.all.values().any(|one| one.party == other));
    }
}

#[tokio::test(start_paused = true)]
async fn the_longest_idle_connection_is_closed_first() {
    let permits = Permits::new(4, 4);
    let mut all = Vec::new();
    for last in 0..4 {
        all.extend(connect(&permits, client(1, last)).await);
        advance(Duration::from_millis(300)).await;
    }
    all[0].used.touch();
    advance(IDLE_AFTER).await;
    assert!(connect(&permits, client(1, 9)).await.is_some());
    assert_eq!(closed(&all), [1]);
}

#[tokio::test(start_paused = true)]
async fn floods_leave_containers_and_other_services_their_share() {
    let permits = Permits::new(16, 8);
    let inner = many(&permits, container(3, 1), 4).await;
    for service in [1, 2] {
        many(&permits, client(service, 66), 20).await;
    }
    assert_eq!(permits.held().all.len(), 16);
    assert_eq!(closed(&inner), [0; 0]);
    let more = many(&permits, container(4, 2), 4).await;
    assert_eq!((more.len(), closed(&inner).len()), (4, 0));
    assert!(connect(&permits, client(5, 1)).await.is_some());
    assert_eq!(closed(&inner).len() + closed(&more).len(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_floods_several_services_replaces_only_its_own_connections() {
    let permits = Permits::new(16, 8);
    let mut others = Vec::new();
    for last in 1..=5 {
        others.extend(connect(&permits, client(1, last)).await);
        others.extend(connect(&permits, container(7, last)).await);
    }
    // In the first round all connections are in use, and in the second one all are idle.
    for _ in 0..2 {
        for service in 2..7 {
            many(&permits, client(service, 66), 10).await;
        }
        assert_eq!(closed(&others), [0; 0]);
        advance(IDLE_AFTER).await;
    }
    assert!(connect(&permits, client(1, 9)).await.is_some());
    assert!(connect(&permits, container(7, 9)).await.is_some());
    assert_eq!(closed(&others), [0; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_flood_from_outside_replaces_no_container_that_holds_less() {
    let permits = Permits::new(16, 8);
    let mut inner = Vec::new();
    for last in 1..=10_u8 {
        inner.extend(connect(&permits, container(u128::from(last % 2), last)).await);
    }
    for service in 2..5 {
        many(&permits, client(service, 66), 10).await;
    }
    assert_eq!((inner.len(), closed(&inner).len()), (10, 0));
}

#[tokio::test(start_paused = true)]
async fn many_clients_from_outside_leave_containers_half_of_all_connections() {
    let permits = Permits::new(16, 8);
    let inner = many(&permits, container(3, 1), 8).await;
    for last in 1..=40_u8 {
        connect(&permits, client(u128::from(last % 2), last)).await;
        advance(IDLE_AFTER / 10).await;
    }
    assert_eq!((inner.len(), closed(&inner).len()), (8, 0));
}

#[tokio::test(start_paused = true)]
async fn a_request_that_takes_much_memory_counts_as_several_connections() {
    let permits = Permits::new(64, 64);
    let mut large = Vec::new();
    for _ in 0..20 {
        if let Some(permit) = permits.take_large(client(1, 66), 4).await {
            large.push(permit.holder.clone());
            tokio::spawn(permit.serve(std::future::pending::<()>()));
        }
    }
    assert_eq!(large.len(), 16);
    // One of them makes room for four others.
    assert_eq!(many(&permits, client(2, 1), 4).await.len(), 4);
    assert_eq!(closed(&large).len(), 1);
    assert!(connect(&permits, client(2, 1)).await.is_some());
    assert_eq!(closed(&large).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_restart_waits_for_young_connections_only() {
    let permits = Permits::new(16, 16);
    let (age_max, second) = (Duration::from_secs(3), Duration::from_secs(1));
    let wait = async || {
        let start = Instant::now();
        let waited = timeout(10 * second, permits.wait_for_young(age_max)).await;
        waited.map(|()| start.elapsed().as_secs())
    };
    connect(&permits, client(1, 1)).await;
    assert!(wait().await.is_err(), "the connection was young");
    assert_eq!(wait().await, Ok(0), "the connection is old now");
    let visitor = Party::of(None, None, Some(IpAddr::from([192, 0, 2, 7])));
    connect(&permits, visitor).await;
    assert_eq!(
        wait().await,
        Ok(0),
        "a website's client has no open request"
    );
    let request = permits.take(client(1, 2)).await.unwrap();
    tokio::spawn(request.serve(sleep(2 * second)));
    let later = permits.clone();
    tokio::spawn(async move {
        sleep(second).await;
        connect(&later, client(1, 3)).await;
    });
    assert_eq!(wait().await, Ok(2));
}

#[test]
fn an_ipv6_network_counts_as_one_client() {
    let party = |text: &str| Party::of(None, None, Some(text.parse().unwrap()));
    assert_eq!(party("2001:db8::1"), party("2001:db8::ffff:2"));
    assert_ne!(party("2001:db8::1"), party("2001:db8:0:1::1"));
    assert_eq!(party("::ffff:192.0.2.1"), party("192.0.2.1"));
    assert_ne!(party("192.0.2.1"), party("192.0.2.2"));
}
