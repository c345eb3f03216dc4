//! Voters, machines that want the same lease, and messages between them.
//!
//! In each step of time, each machine asks all voters. A question or its answer may be lost, and a question may arrive
//! in a later step. The voters are visited in their order, because what happens at one of them in a step does not
//! depend on the others. A voter may hear the machines in any order.

use std::time::Duration;

use shoal_membership::NodeId;
use shoal_scheduler::{
    lease::{
        Change, ChangeStep, DataLease, Hold, Holder, Inquiry, Kept, Next, Reply, Voter,
        VoterAction, VoterAnswer, VoterId, VoterQuestion, Voters,
    },
    task::ServiceId,
};

use crate::scene::Scene;

const SERVICE: ServiceId = ServiceId(1);
/// The number of machines that want the lease.
const HOLDERS: usize = 2;
/// The clocks at the start. All waits after a start are over.
const START: Duration = Duration::from_secs(60);
/// How far the clocks of the machines move in each step: as slowly as they may.
const SLOW: Duration = Duration::from_millis(900);
/// How far the clocks of the voters move in each step: as fast as they may.
const FAST: Duration = Duration::from_millis(1_100);
/// The length of a lease: two steps.
const LENGTH: Duration = Duration::from_millis(2_200);

/// What can happen next. The numbers are places in lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// The time moves on.
    Tick,
    /// The time moves on. Then each machine reaches only the voters whose bits are set in its number.
    TickWithCuts([u8; HOLDERS]),
    /// A question arrives, and so does its answer.
    Deliver(usize),
    /// A question arrives, but its answer is lost.
    LoseAnswer(usize),
    /// A question is lost.
    Lose(usize),
    /// A question will arrive later.
    Delay(usize),
    /// A delayed question arrives.
    DeliverLate(usize),
    /// A machine hears which voters were chosen.
    Hear(usize),
    /// A voter restarts.
    RestartVoter(usize),
    /// The agent of a machine restarts. Its task goes on until its lease ends.
    RestartHolder(usize),
    /// A machine ends its task, and gives its lease back.
    Release(usize),
    /// A machine wants the lease again.
    Want(usize),
    /// The zone gets new voters, because the others were removed.
    FoundAnew,
    /// A voter finds that the next voters need not wait for its leases.
    SettleEarly(usize),
}

/// Who asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Asker {
    Holder(usize),
    /// The node that changes the voters.
    Changer,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Letter {
    from: Asker,
    to: usize,
    question: VoterQuestion,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Machine {
    id: NodeId,
    holder: Holder,
    run: u64,
    wants: bool,
    /// The task that runs here. A fence ends it in time.
    task: Option<Hold>,
    /// Of a frozen task: the number of its lease, and how many tasks had started when it last ran.
    frozen: Option<(u64, u8)>,
}

/// A moment of a scene.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    step: u32,
    voters: Vec<Voter>,
    machines: Vec<Machine>,
    change: Change,
    /// The latest voters that were chosen.
    pub known: Voters,
    /// The questions of this step.
    letters: Vec<Letter>,
    late: Vec<Letter>,
    faults_left: u8,
    losses_left: Option<u8>,
    highest: u64,
    pub is_number_reused: bool,
    pub tasks_started: u8,
    pub has_thawed: bool,
    pub is_thawed_late: bool,
    data: Option<DataLease>,
}

fn voter_id(number: u8) -> VoterId {
    VoterId {
        node: NodeId::from_bytes([number; 16]),
        store: 1,
    }
}

fn machine_id(scene: &Scene, index: usize) -> NodeId {
    voter_id(index as u8 + if scene.holders_vote { 0 } else { 100 }).node
}

fn next(scene: &Scene) -> Option<Next> {
    let members = scene.next.iter().map(|number| voter_id(*number)).collect();
    (!scene.next.is_empty() && !scene.is_founded_anew).then_some(Next {
        members,
        length: LENGTH,
    })
}

impl State {
    /// The first step of a scene.
    pub fn new(scene: &Scene) -> Self {
        let known = Voters {
            members: scene
                .voters
                .iter()
                .map(|number| voter_id(*number))
                .collect(),
            length: LENGTH,
            ..Voters::default()
        };
        let count = scene
            .voters
            .iter()
            .chain(scene.next)
            .max()
            .map_or(0, |most| most + 1);
        let voters = (0..count).map(|number| {
            let VoterId { node, store } = voter_id(number);
            let kept = Kept::new(store);
            let kept = kept.learning(&known).unwrap_or(kept);
            Voter::new(node, kept, None, Duration::ZERO)
        });
        let machines = (0..HOLDERS).map(|index| {
            let id = machine_id(scene, index);
            let mut holder = Holder::new(id, 0, Duration::ZERO);
            holder.learn(&known);
            holder.want(SERVICE, false);
            Machine {
                holder,
                run: 0,
                id,
                wants: true,
                task: None,
                frozen: None,
            }
        });
        let mut state = Self {
            step: 0,
            voters: voters.collect(),
            machines: machines.collect(),
            change: Change::new(1),
            known,
            letters: Vec::new(),
            late: Vec::new(),
            faults_left: scene.faults,
            losses_left: scene.losses,
            highest: 0,
            is_number_reused: false,
            tasks_started: 0,
            has_thawed: false,
            is_thawed_late: false,
            data: scene
                .is_of_data
                .then(|| DataLease::new(Some(machine_id(scene, 0)), FAST)),
        };
        state.speak(scene);
        if scene.has_cuts {
            state.deliver_all(scene, [u8::MAX; HOLDERS]);
        }
        state
    }

    /// The clock of the machines.
    fn slow(&self) -> Duration {
        START + SLOW * self.step
    }

    /// The clock of the voters.
    fn fast(&self) -> Duration {
        START + FAST * self.step
    }

    /// The number of machines on which a task runs.
    pub fn running(&self) -> usize {
        let tasks = self
            .machines
            .iter()
            .filter(|machine| machine.task.is_some());
        tasks.count()
    }

    /// Adds everything that can happen next.
    pub fn possible(&self, scene: &Scene, actions: &mut Vec<Action>) {
        let is_first = |letter: &Letter| letter.to == self.letters[0].to;
        for (index, _) in self
            .letters
            .iter()
            .enumerate()
            .filter(|(_, letter)| is_first(letter))
        {
            actions.push(Action::Deliver(index));
            if self.losses_left != Some(0) {
                actions.extend([Action::LoseAnswer(index), Action::Lose(index)]);
            }
            if self.faults_left > 0 {
                actions.push(Action::Delay(index));
            }
        }
        if self.letters.is_empty() && self.step < scene.steps {
            match scene.has_cuts {
                // Two majorities that have one voter in common, and none.
                true => actions.extend(
                    [
                        [0, 0],
                        [0b011, 0],
                        [0, 0b110],
                        [0b011, 0b110],
                        [0b001, 0b110],
                    ]
                    .map(Action::TickWithCuts),
                ),
                false => actions.push(Action::Tick),
            }
        }
        actions.extend((0..self.late.len()).map(Action::DeliverLate));
        if scene.is_founded_anew && self.known.number.epoch == 0 && self.late.is_empty() {
            actions.push(Action::FoundAnew);
        }
        let may_settle = |index: &usize| {
            self.voters[*index]
                .settled_early(self.fast())
                .is_some_and(|voters| voters.is_newer_than(&self.known))
        };
        actions.extend(
            (0..self.voters.len())
                .filter(may_settle)
                .map(Action::SettleEarly),
        );
        for (index, machine) in self.machines.iter().enumerate() {
            let known = machine.holder.voters();
            if known.is_none_or(|known| self.known.is_newer_than(known)) {
                actions.push(Action::Hear(index));
            }
        }
        if self.faults_left > 0 {
            actions.extend((0..self.voters.len()).map(Action::RestartVoter));
            for (index, machine) in self.machines.iter().enumerate() {
                actions.push(Action::RestartHolder(index));
                actions.push(match machine.wants {
                    true => Action::Release(index),
                    false => Action::Want(index),
                });
            }
        }
    }

    /// Changes the state by one action, and then starts and ends tasks.
    pub fn act(&mut self, scene: &Scene, action: Action) {
        let (slow, fast) = (self.slow(), self.fast());
        if matches!(action, Action::Lose(_) | Action::LoseAnswer(_)) {
            self.losses_left = self.losses_left.map(|left| left - 1);
        }
        match action {
            Action::Tick => {
                self.step += 1;
                self.speak(scene);
            }
            Action::TickWithCuts(reach) => {
                self.step += 1;
                self.watch();
                self.speak(scene);
                self.deliver_all(scene, reach);
            }
            Action::Deliver(index) => {
                let letter = self.letters.remove(index);
                let answer = self.ask(&letter);
                self.answered(scene, letter.from, &answer);
            }
            Action::LoseAnswer(index) => {
                let letter = self.letters.remove(index);
                self.ask(&letter);
            }
            Action::Lose(index) => drop(self.letters.remove(index)),
            Action::Delay(index) => {
                self.faults_left -= 1;
                let letter = self.letters.remove(index);
                self.late.push(letter);
            }
            Action::DeliverLate(index) => {
                let letter = self.late.remove(index);
                let answer = self.ask(&letter);
                self.answered(scene, letter.from, &answer);
            }
            Action::FoundAnew => {
                let members = Vec::from_iter(scene.next.iter().copied().map(voter_id));
                let first = Voters::forced_by(members[0], Some(&self.known));
                self.known = Voters { members, ..first };
            }
            Action::SettleEarly(index) => {
                self.known = self.voters[index]
                    .settled_early(fast)
                    .expect("it was possible")
            }
            Action::Hear(index) => self.machines[index].holder.learn(&self.known),
            Action::RestartVoter(index) => {
                self.faults_left -= 1;
                let voter = &mut self.voters[index];
                *voter = Voter::new(voter.id().node, voter.kept().clone(), None, fast);
            }
            Action::RestartHolder(index) => {
                self.faults_left -= 1;
                self.machines[index].restart(slow);
            }
            Action::Release(index) => {
                self.faults_left -= 1;
                let machine = &mut self.machines[index];
                (machine.wants, machine.task, machine.frozen) = (false, None, None);
                machine.holder.release(SERVICE, slow);
            }
            Action::Want(index) => {
                self.faults_left -= 1;
                let machine = &mut self.machines[index];
                machine.wants = true;
                machine.holder.want(SERVICE, false);
            }
        }
        if self.known.number.epoch > 0 {
            self.letters
                .retain(|letter| scene.next.contains(&(letter.to as u8)));
        }
        self.watch();
    }

    /// Delivers the questions that reach their voters. A machine that is told to use a higher number asks again in the next step.
    fn deliver_all(&mut self, scene: &Scene, reach: [u8; HOLDERS]) {
        while !self.letters.is_empty() {
            let letter = self.letters.remove(0);
            if !matches!(letter.from, Asker::Holder(index) if reach[index] & (1 << letter.to) == 0)
            {
                let answer = self.ask(&letter);
                self.answered(scene, letter.from, &answer);
            }
        }
        self.watch();
    }

    /// Whether a task runs although its machine has not renewed the lease in time.
    pub fn runs_by_grace(&self) -> bool {
        self.machines
            .iter()
            .any(|one| one.task.is_some() && one.holder.hold(&SERVICE, self.slow()).is_none())
    }

    /// Each node asks what is due.
    fn speak(&mut self, scene: &Scene) {
        let slow = self.slow();
        for index in 0..HOLDERS {
            if let Some(data) = self.data {
                self.machines[index]
                    .holder
                    .describe(&SERVICE, data, true, slow);
            }
            if let Some(inquiry) = self.machines[index].holder.poll(slow) {
                self.post(Asker::Holder(index), &inquiry);
            }
        }
        self.go_on_with_change(scene);
    }

    fn go_on_with_change(&mut self, scene: &Scene) {
        let fast = self.fast();
        while let Some(step) = self.change.poll(&self.known, next(scene).as_ref(), fast) {
            match step {
                ChangeStep::Ask(inquiry) => self.post(Asker::Changer, &inquiry),
                ChangeStep::Chosen(voters) => {
                    self.change.await_grace(
                        self.data
                            .map_or(Duration::ZERO, |data| data.grace_before(&voters)),
                    );
                    self.known = voters;
                }
            }
        }
    }

    fn post(&mut self, from: Asker, inquiry: &Inquiry) {
        self.letters.extend(inquiry.to.iter().map(|node| Letter {
            from,
            to: usize::from(node.as_bytes()[0]),
            question: inquiry.question.clone(),
        }));
        self.letters.sort_by_key(|letter| letter.to);
    }

    /// Has a voter answer. Its disk writes at once.
    fn ask(&mut self, letter: &Letter) -> VoterAnswer {
        let fast = self.fast();
        let from = match letter.from {
            Asker::Holder(index) => self.machines[index].id,
            Asker::Changer => NodeId::from_bytes([200; 16]),
        };
        let voter = &mut self.voters[letter.to];
        let data = self.data.map(|data| (SERVICE, data)).into_iter().collect();
        loop {
            match voter.answer_with(from, &letter.question, &data, fast) {
                VoterAction::Answer(answer) => return answer,
                VoterAction::Write(kept) => voter.written(kept, fast),
            }
        }
    }

    fn answered(&mut self, scene: &Scene, asker: Asker, answer: &VoterAnswer) {
        let (slow, fast) = (self.slow(), self.fast());
        match asker {
            Asker::Holder(index) => self.machines[index].holder.answered(answer, slow),
            Asker::Changer => {
                self.change.answered(answer, fast);
                if let Reply::Outdated(voters) = &answer.reply
                    && voters.is_newer_than(&self.known)
                {
                    self.known = voters.clone();
                }
                self.go_on_with_change(scene);
            }
        }
    }

    /// Starts and ends tasks as the leases say.
    fn watch(&mut self) {
        let slow = self.slow();
        for machine in &mut self.machines {
            let ended = machine.task.take_if(|task| slow >= task.until);
            if let Some(task) = ended.filter(|_| self.data.is_some()) {
                machine.frozen = Some((task.number, self.tasks_started));
            }
        }
        for machine in &mut self.machines {
            let Some(mut hold) = machine.holder.hold(&SERVICE, slow) else {
                continue;
            };
            hold.until = hold.until.max(machine.holder.grace_until(&SERVICE));
            if let Some(task) = &mut machine.task {
                task.until = task.until.max(hold.until);
                if self.data.is_some() {
                    task.number = hold.number;
                }
                continue;
            }
            machine.task = Some(hold);
            // With another number, the task goes on only under the rules for a new one.
            if let Some((_, started)) = machine
                .frozen
                .take()
                .filter(|(number, _)| *number == hold.number)
            {
                self.has_thawed = true;
                self.is_thawed_late |= started != self.tasks_started;
                continue;
            }
            self.is_number_reused |= hold.number <= self.highest;
            self.highest = self.highest.max(hold.number);
            self.tasks_started = self.tasks_started.saturating_add(1);
        }
    }
}

impl Machine {
    fn restart(&mut self, now: Duration) {
        self.run += 1;
        let mut holder = Holder::new(self.id, self.run, now);
        if let Some(voters) = self.holder.voters() {
            holder.learn(voters);
        }
        if self.wants {
            holder.want(SERVICE, self.task.is_some() || self.frozen.is_some());
        }
        self.holder = holder;
    }
}
