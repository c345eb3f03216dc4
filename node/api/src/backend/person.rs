//! The person who sends a request: translates the person's orders and answers, and gets signatures.

use std::sync::Arc;

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::Value;
use shoal_api_types::signing::{Login, SignatureRequest};
use shoal_scheduler::{
    access::{Grant, GrantId, Renaming},
    order::{Drafted, Order},
    sites::SiteSecret,
    spec::{
        NetworkSpec,
        namespace::{self, MAIN_NETWORK},
    },
    view::ClusterView,
};

use super::desk::Signer;
use crate::{backend::attachments::network_of, http::error::ApiError};

/// The person who sends a request.
#[derive(Clone)]
pub struct Person {
    pub(crate) id: GrantId,
    pub(crate) grant: Arc<Grant>,
    pub(crate) login: Login,
    /// `None`: the request has no signing channel.
    pub(crate) signer: Option<Signer>,
    /// Whether the handler works with short names.
    pub(crate) is_renamed: bool,
    pub(crate) whole_view: tokio::sync::watch::Receiver<Arc<ClusterView>>,
}

impl Person {
    /// The namespace, if the handler works with short names.
    pub(crate) fn namespace(&self) -> Option<&str> {
        self.grant.namespace().filter(|_| self.is_renamed)
    }

    /// Adds the certificates that machines have made to the view of a namespace. They belong to none.
    pub(crate) fn add_certificates(&self, view: &mut Arc<ClusterView>) {
        let whole = self.whole_view.borrow().clone();
        for secret in whole
            .secrets
            .values()
            .filter(|one| self.is_renamed && SiteSecret::of(&one.spec.labels).is_some())
        {
            Arc::make_mut(view)
                .secrets
                .insert(secret.id, secret.clone());
        }
    }

    /// The order for the agent: in this person's name, and with full names.
    pub(crate) fn order(&self, view: &ClusterView, order: Order) -> Order {
        Order::By(self.id, Box::new(self.with_full_names(view, order)))
    }

    pub(crate) fn with_full_names(&self, view: &ClusterView, mut order: Order) -> Order {
        let Some(renaming) = self.namespace().map(Renaming::ToFull) else {
            return order;
        };
        match &mut order {
            Order::KeepConflicts(inner) => **inner = self.with_full_names(view, (**inner).clone()),
            Order::CreateService { spec_json }
            | Order::UpdateService {
                spec_json: Some(spec_json),
                ..
            } => {
                *spec_json = self.full_spec(view, spec_json);
            }
            Order::CreateNetwork { spec } => renaming.object(&mut spec.name, &mut spec.labels),
            Order::CreateFile(new) => renaming.object(&mut new.spec.name, &mut new.spec.labels),
            Order::UpdateFile { spec, .. } => renaming.object(&mut spec.name, &mut spec.labels),
            _ => {}
        }
        order
    }

    /// The spec to store for one that the person has sent.
    pub(crate) fn full_spec(&self, view: &ClusterView, sent: &str) -> String {
        match serde_json::from_str::<Value>(sent) {
            Ok(mut spec) if self.namespace().is_some() => {
                self.grant.qualify(&mut spec, |target| {
                    Some(
                        view.networks
                            .get(&network_of(view, target)?)?
                            .spec
                            .name
                            .clone(),
                    )
                });
                spec.to_string()
            }
            _ => sent.to_owned(),
        }
    }

    /// The order that creates the namespace's network for services that name none, if `order` needs it and it is missing.
    pub(crate) fn network_before(&self, view: &ClusterView, order: &Order) -> Option<Order> {
        let (name, spec_json) = match order {
            Order::KeepConflicts(inner) => return self.network_before(view, inner),
            Order::CreateService { spec_json }
            | Order::UpdateService {
                spec_json: Some(spec_json),
                ..
            } => (self.namespace()?, spec_json),
            _ => return None,
        };
        let spec: Value = serde_json::from_str(&self.full_spec(view, spec_json)).ok()?;
        let is_needed = spec["TaskTemplate"]["Networks"][0]["Target"]
            == namespace::full_name(name, MAIN_NETWORK);
        let spec = NetworkSpec {
            name: MAIN_NETWORK.to_owned(),
            driver: "overlay".to_owned(),
            ..NetworkSpec::default()
        };
        (is_needed && network_of(view, MAIN_NETWORK).is_none())
            .then_some(Order::CreateNetwork { spec })
    }

    /// A message for the person.
    pub(crate) fn shown_text(&self, text: &str) -> String {
        self.grant.namespace().map_or_else(
            || text.to_owned(),
            |name| namespace::with_short_names(name, text),
        )
    }

    /// Takes the services of other namespaces out of an answer of the agent, and shortens the names.
    pub(crate) fn show(&self, answer: &mut Value) {
        let Some(name) = self.namespace() else {
            return;
        };
        match answer {
            Value::String(text) => *text = self.shown_text(text),
            Value::Array(items) => {
                items.retain(|item| {
                    item.get("Service").is_none_or(|service| {
                        service.as_str().and_then(namespace::of) == Some(name)
                    })
                });
                items.iter_mut().for_each(|item| self.show(item));
            }
            Value::Object(fields) => fields.values_mut().for_each(|value| self.show(value)),
            _ => {}
        }
    }

    /// Has the person sign a draft, and returns the order that hands it in.
    pub(crate) async fn sign(&self, drafted: Box<Drafted>) -> Result<Order, ApiError> {
        let wish = SignatureRequest::Order(
            BASE64_STANDARD.encode(drafted.writes.to_bytes()),
            Box::new((*self.grant).clone()),
        );
        Ok(Order::Signed(drafted, self.signature(wish).await?))
    }

    pub(crate) async fn signature(&self, wish: SignatureRequest) -> Result<String, ApiError> {
        let missing = || {
            ApiError::Forbidden(
                "this request needs a signature: send it through `shoal connect`".to_owned(),
            )
        };
        self.signer.as_ref().ok_or_else(missing)?.sign(wish).await
    }
}
