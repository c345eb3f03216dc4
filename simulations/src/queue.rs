//! The queue of future events, ordered by time. Events at the same time keep the order in which they were planned.
//!
//! A heap moves its items, and events are large. So the events stay in a list, and the heap holds only their indexes.

use std::{cmp::Ordering, collections::BinaryHeap, time::Duration};

/// A queue of events.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    heap: BinaryHeap<Entry>,
    places: Vec<Option<T>>,
    free: Vec<usize>,
    planned: u64,
}

#[derive(Debug, PartialEq, Eq)]
struct Entry {
    /// The high half is the time in nanoseconds, the low half the number of the event. No two keys are equal.
    key: u128,
    place: usize,
}

/// The earliest entry is the greatest, so the heap returns it first.
impl Ord for Entry {
    fn cmp(&self, other: &Self) -> Ordering {
        other.key.cmp(&self.key)
    }
}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self {
            heap: BinaryHeap::new(),
            places: Vec::new(),
            free: Vec::new(),
            planned: 0,
        }
    }
}

impl<T> Queue<T> {
    /// Plans an event.
    pub(crate) fn push(&mut self, at: Duration, event: T) {
        let place = self.free.pop().unwrap_or_else(|| {
            self.places.push(None);
            self.places.len() - 1
        });
        self.places[place] = Some(event);
        self.planned += 1;
        // No run lasts for 584 years.
        let nanos = u64::try_from(at.as_nanos()).unwrap_or(u64::MAX);
        let key = u128::from(nanos) << 64 | u128::from(self.planned);
        self.heap.push(Entry { key, place });
    }

    /// The time of the next event.
    pub(crate) fn next_at(&self) -> Option<Duration> {
        self.heap.peek().map(|entry| time_of(entry.key))
    }

    /// The time of the last event that passes a test.
    pub(crate) fn last_at(&self, counts: impl Fn(&T) -> bool) -> Option<Duration> {
        let entries = self.heap.iter();
        let entries =
            entries.filter(|entry| self.places[entry.place].as_ref().is_some_and(&counts));
        entries.map(|entry| time_of(entry.key)).max()
    }

    /// Removes the next event and returns it with its time.
    pub(crate) fn pop(&mut self) -> Option<(Duration, T)> {
        let Entry { key, place } = self.heap.pop()?;
        let event = self.places[place].take()?;
        self.free.push(place);
        Some((time_of(key), event))
    }
}

fn time_of(key: u128) -> Duration {
    Duration::from_nanos((key >> 64) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_come_by_time_and_then_in_the_order_of_planning() {
        let mut queue = Queue::default();
        let second = Duration::from_secs(1);
        for (at, name) in [(2, "c"), (1, "a"), (2, "d"), (1, "b")] {
            queue.push(second * at, name);
        }
        assert_eq!(queue.next_at(), Some(second));
        assert_eq!(queue.pop(), Some((second, "a")));
        queue.push(second * 2, "e");
        let rest: Vec<_> = std::iter::from_fn(|| queue.pop())
            .map(|(_, name)| name)
            .collect();
        assert_eq!(rest, ["b", "c", "d", "e"]);
        assert_eq!(queue.places.len(), 4, "free places are reused");
    }
}
