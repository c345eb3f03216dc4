//! What an agent finds out about the folders of its machine whose data is elsewhere. Drains are not modelled.

use shoal_scheduler::{
    peer::Input,
    recovery::{CopiedData, Departure, Finding, Holding},
};

use super::World;

impl World {
    /// Lets each agent look at its folders, as it does every few seconds.
    pub fn report_departures(&mut self) {
        for index in self.running() {
            let Some(peer) = &mut self.machines[index].peer else {
                continue;
            };
            let view = peer.view();
            let me = view.this_node.to_string();
            let has_folder_here = |data: &CopiedData| {
                let services = data.services.iter().filter_map(|id| view.services.get(id));
                let mut folders = services.flat_map(|one| one.spec.extras().folders);
                data.home != me && folders.any(|folder| folder.node == me)
            };
            let gone = peer
                .data_overview()
                .copied
                .into_iter()
                .filter(has_folder_here);
            let all = gone.map(|data| (data.name.clone(), self.departure(index, &data)));
            let finding = Finding::Departures(all.collect());
            if let Some(peer) = &mut self.machines[index].peer {
                peer.report_finding(finding);
                self.input(index, Input::Tick);
            }
        }
    }

    fn departure(&self, index: usize, data: &CopiedData) -> Departure {
        let home = data.home.parse().ok().and_then(|id| self.indexes.get(&id));
        let was_moved = data.volumes.iter().any(|name| {
            let own = self.machines[index].contents.get(name);
            own.is_some_and(|one| one.holding() == Holding::Left)
                || home.is_some_and(|home| self.machines[*home].moved_here.contains(name))
        });
        Departure {
            was_moved,
            ..Departure::default()
        }
    }
}
