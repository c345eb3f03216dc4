//! Random choices that a seed repeats.

pub(crate) struct Dice(blake3::OutputReader);

impl Dice {
    /// Dice for another purpose give other numbers.
    pub(crate) fn new(purpose: &str, seed: u64) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(format!("{purpose} {seed}").as_bytes());
        Self(hasher.finalize_xof())
    }

    pub(crate) fn below(&mut self, limit: u32) -> u32 {
        let mut bytes = [0; 4];
        self.0.fill(&mut bytes);
        u32::from_le_bytes(bytes) % limit
    }

    /// One of these things, each with its weight.
    pub(crate) fn choose<T>(&mut self, things: impl Iterator<Item = (T, u32)>) -> Option<T> {
        let things = Vec::from_iter(things);
        let sum: u32 = things.iter().map(|(_, weight)| weight).sum();
        let mut left = self.below(sum.max(1));
        let mut things = things.into_iter();
        let (chosen, _) = things.find(|(_, weight)| {
            let is_hit = left < *weight;
            left = left.saturating_sub(*weight);
            is_hit
        })?;
        Some(chosen)
    }
}
