//! A voter's part: it stores records, and hands them to the next voters.

use shoal_membership::bugs::{self, PlantedBug};

use super::{Exchange, RecordAnswer, RecordQuestion, Records};
use crate::lease::{Reply, SetNumber, Voter, VoterAnswer};

/// The maximum number of images of which a voter keeps records.
const IMAGES_MAX: usize = 1_000;

/// The records of one voter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Archive {
    on_disk: Records,
    handover: Option<(SetNumber, Exchange)>,
}

impl Archive {
    /// Must be called when these records are in the file with the voter's promises.
    pub fn written(&mut self, records: Records) {
        self.on_disk = records;
    }

    /// The images that a question could change, each with the stored record and the new one.
    pub(crate) fn changes<'a>(
        &'a self,
        question: &'a RecordQuestion,
    ) -> impl Iterator<Item = (&'a str, Option<&'a super::Record>, &'a super::Record)> {
        let writes = question
            .records
            .iter()
            .filter(|(_, new)| **new != super::Register::default());
        writes.map(|(image, new)| {
            (
                image.as_str(),
                self.on_disk.get(image).map(|own| &own.record),
                &new.record,
            )
        })
    }

    /// Answers a question. `vote`: see [`RecordAnswer::vote`].
    ///
    /// # Errors
    /// These records must be on the disk first. Then pass the question again, with a new vote.
    pub fn answer(
        &self,
        question: &RecordQuestion,
        mut vote: VoterAnswer,
    ) -> Result<RecordAnswer, Records> {
        let (mut merged, mut next) = (question.clone(), None);
        for (image, register) in &mut merged.records {
            let mut own = self.on_disk.get(image).cloned().unwrap_or_default();
            if matches!(vote.reply, Reply::Confirmed { .. }) && own.merge(register) {
                next.get_or_insert_with(|| self.on_disk.clone())
                    .insert(image.clone(), own.clone());
            }
            *register = own;
        }
        match next {
            Some(next) if next.len() <= IMAGES_MAX => return Err(next),
            Some(_) => vote.reply = Reply::Unknown,
            None => {}
        }
        Ok(RecordAnswer { vote, merged })
    }

    /// The exchange that gives the records to this voter's successors, until it is done. So long, the voter must not
    /// confirm them.
    pub fn handover(&mut self, voter: &Voter) -> Option<&mut Exchange> {
        let young = voter.kept().voters.as_ref()?;
        let has_voted = young.before.as_ref()?.members.contains(&voter.id());
        if !has_voted
            || self.on_disk.is_empty()
            || bugs::is_planted(PlantedBug::RecordsNotHandedOver)
        {
            return None;
        }
        self.handover.take_if(|(number, _)| *number != young.number);
        let (_, exchange) = self.handover.get_or_insert_with(|| {
            (
                young.number,
                Exchange::new(young.number.count, self.on_disk.clone()),
            )
        });
        exchange.result().is_none().then_some(exchange)
    }
}
