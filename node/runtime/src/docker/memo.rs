//! Remembers answers about images that cost the engine much.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use tokio::sync::Mutex;

const ANSWERS_MAX: usize = 256;

pub(super) struct Memo<V>(Mutex<BTreeMap<String, V>>);

impl<V: Clone> Memo<V> {
    pub(super) const fn new() -> Self {
        Self(Mutex::const_new(BTreeMap::new()))
    }

    /// The known answer, or else that of `asking`. Callers take turns, so that none repeats a question that is under way.
    pub(super) async fn get_or(&self, key: String, asking: BoxFuture<'_, Option<V>>) -> Option<V> {
        let mut known = self.0.lock().await;
        if let Some(answer) = known.get(&key) {
            return Some(answer.clone());
        }
        let answer = asking.await?;
        if known.len() >= ANSWERS_MAX {
            known.clear();
        }
        known.insert(key, answer.clone());
        Some(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_is_remembered_and_a_failure_is_not() {
        let (memo, mut answers) = (Memo::new(), Vec::new());
        for (key, said) in [("a", None), ("a", Some(1)), ("a", Some(2)), ("b", Some(3))] {
            answers.push(
                memo.get_or(key.to_owned(), Box::pin(async move { said }))
                    .await,
            );
        }
        assert_eq!(answers, [None, Some(1), Some(1), Some(3)]);
    }
}
