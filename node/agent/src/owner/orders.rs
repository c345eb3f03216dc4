//! Passes orders of the API to the peer, and answers them.

use shoal_api::OrderRequest;
use shoal_membership::Addresses;
use shoal_scheduler::{
    order::{Command, Order, OrderError, Receipt, WriteConcern},
    payload::TokenRecord,
    peer::Input,
    view::NodeStatus,
};
use tokio::sync::oneshot;

use super::Owner;
use crate::joining::join_tokens;

impl Owner {
    pub(super) fn command(
        &mut self,
        command: Command,
        concern: Option<WriteConcern>,
        reply: oneshot::Sender<Result<Receipt, OrderError>>,
    ) {
        if let Command::Order(order) = command {
            return self.order(OrderRequest {
                order,
                concern,
                reply,
            });
        }
        let ticket = self.new_ticket();
        self.waiting.orders.insert(ticket, (reply, None));
        self.peer
            .submit(ticket, command, concern.unwrap_or(self.concern));
        self.input(Input::Tick);
    }

    pub(super) fn order(&mut self, request: OrderRequest) {
        let ticket = self.new_ticket();
        let OrderRequest {
            order,
            concern,
            reply,
        } = request;
        let concern = concern.unwrap_or(self.concern);
        let (by, plain) = match &order {
            Order::By(grant, order) => (Some(*grant), &**order),
            order => (None, order),
        };

        let &Order::CreateToken {
            ttl,
            uses,
            is_standing,
        } = plain
        else {
            self.waiting.orders.insert(ticket, (reply, None));
            self.input(Input::Order {
                ticket,
                order,
                concern,
            });
            return;
        };
        let view = self.peer.view();
        // This node is missing in its own view until its first write is on the disk.
        let this_node = (view.this_node, self.peer.addresses());
        let others = view.nodes.values().filter(|node| {
            node.id != view.this_node
                && !node.is_demoted
                && !view.is_distant(node.id)
                && node.status == NodeStatus::Ready
        });
        let others =
            others.map(|node| (node.id, Addresses::new(&node.addresses).unwrap_or_default()));
        let members = std::iter::once(this_node).chain(others);
        match join_tokens::make_token(view.cluster, members) {
            Ok(token) => {
                self.waiting
                    .orders
                    .insert(ticket, (reply, Some(token.to_string())));
                let ttl = ttl.map(|ttl| ttl.as_secs());
                let (id, key) = (token.name(), token.public());
                let record = TokenRecord {
                    key,
                    created_at: 0,
                    ttl,
                    uses,
                    is_standing,
                    is_expired: false,
                };
                let order = Order::AddToken(id, record);

                let order = match by {
                    Some(grant) => Order::By(grant, Box::new(order)),
                    None => order,
                };
                self.input(Input::Order {
                    ticket,
                    order,
                    concern,
                });
            }
            Err(error) => {
                // The caller may be gone.
                let _ = reply.send(Err(OrderError::Unsupported(error.to_string())));
            }
        }
    }

    /// Publishes the view with the results of finished orders, and then answers the orders.
    pub(super) fn answer_orders(&mut self) {
        if self.waiting.done.is_empty() {
            return;
        }
        self.publish_view();
        for (reply, result) in self.waiting.done.drain(..) {
            // The caller may be gone.
            let _ = reply.send(result);
        }
    }
}
