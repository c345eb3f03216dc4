//! Sends orders and questions to the agent, and waits for the results.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::FromRequestParts,
    http::{HeaderMap, HeaderValue, request::Parts},
};
use serde::{Serialize, de::DeserializeOwned};
use shoal_scheduler::{
    order::{Command, Order, OrderError, Receipt, WriteConcern},
    view::ClusterView,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use super::{
    handle::{AgentHandle, Answer, Question},
    person::Person,
    requests::{AgentRequest, Reply},
};
use crate::http::{error::ApiError, query::Parameters};

/// Timeout for a place in the queue.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(5);
/// Timeout for the result of an order, including its write concern.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);
/// How often a person is asked to sign one order. A draft becomes stale if the node writes something else first.
const SIGNATURES_MAX: usize = 10;
/// Timeout for the view to show the effect of an order. Normally the view shows it before the agent replies.
const VIEW_TIME_MAX: Duration = Duration::from_secs(1);

/// How many nodes must have stored a write before the answer: `?write-concern=` or the header `Shoal-Write-Concern`.
/// None: the agent's default.
pub(crate) struct Concern(pub(crate) Option<WriteConcern>);

impl<S: Sync> FromRequestParts<S> for Concern {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let parameters = Parameters::from_request_parts(parts, state).await?;
        let header = parts.headers.get("Shoal-Write-Concern");
        let from_header = header.map(|value| value.to_str().unwrap_or("?"));
        let Some(name) = parameters.non_empty("write-concern").or(from_header) else {
            return Ok(Self(None));
        };
        match WriteConcern::named(name) {
            None => Err(ApiError::Bad(format!(
                "write-concern must be local, one, majority or all, not {name:?}"
            ))),
            known => Ok(Self(known)),
        }
    }
}

/// Sends an order, and waits until it is carried out. If a person gives it, the person may have to sign it.
pub(crate) async fn carry_out(
    handle: &AgentHandle,
    order: Order,
    concern: Concern,
) -> Result<Receipt, ApiError> {
    let Some(person) = &handle.person else {
        return send(handle, Command::Order(order), concern.0).await;
    };
    let view = handle.view.borrow().clone();
    provide_network(handle, person, &order, concern.0).await?;
    let mut receipt = send_signed(
        handle,
        person,
        Command::Order(person.order(&view, order)),
        concern.0,
    )
    .await?;
    receipt
        .warnings
        .iter_mut()
        .for_each(|warning| *warning = person.shown_text(warning));
    Ok(receipt)
}

/// Creates the main network of a person's namespace, if an order needs it.
pub(crate) async fn provide_network(
    handle: &AgentHandle,
    person: &Person,
    order: &Order,
    concern: Option<WriteConcern>,
) -> Result<(), ApiError> {
    let view = person.namespace().map(|_| handle.view.borrow().clone());
    let Some(network) =
        view.and_then(|view| Some(person.order(&view, person.network_before(&view, order)?)))
    else {
        return Ok(());
    };
    match send_signed(handle, person, Command::Order(network), concern).await {
        Ok(_) | Err(ApiError::Order(OrderError::NetworkTaken(_))) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Like [`carry_out`], for a command that names no object of a namespace.
pub(crate) async fn submit(
    handle: &AgentHandle,
    command: Command,
    concern: Concern,
) -> Result<Receipt, ApiError> {
    match &handle.person {
        Some(person) => {
            send_signed(
                handle,
                person,
                Command::By(person.id, Box::new(command)),
                concern.0,
            )
            .await
        }
        None => send(handle, command, concern.0).await,
    }
}

async fn send_signed(
    handle: &AgentHandle,
    person: &Person,
    order: Command,
    concern: Option<WriteConcern>,
) -> Result<Receipt, ApiError> {
    for _ in 0..SIGNATURES_MAX {
        let drafted = match send(handle, order.clone(), concern).await {
            Err(ApiError::Order(OrderError::NeedsSignature(drafted))) => drafted,
            result => return result,
        };
        match send(handle, Command::Order(person.sign(drafted).await?), concern).await {
            Err(ApiError::Order(OrderError::StaleDraft)) => {}
            result => return result,
        }
    }
    Err(OrderError::StaleDraft.into())
}

async fn send(
    handle: &AgentHandle,
    order: Command,
    concern: Option<WriteConcern>,
) -> Result<Receipt, ApiError> {
    handle
        .request_for_all(|reply| AgentRequest::Command(Box::new(order), concern, reply))
        .await
}

/// Sends a question, and waits for the answer. A person in a namespace gets only the part about that namespace.
pub(crate) async fn ask(
    handle: &AgentHandle,
    question: impl FnOnce(oneshot::Sender<Answer>) -> Question,
) -> Result<serde_json::Value, ApiError> {
    let mut answer = ask_for_all(handle, question).await?;
    if let Some(person) = &handle.person {
        person.show(&mut answer);
    }
    Ok(answer)
}

/// Like [`ask`], but the answer is about all namespaces.
pub(crate) async fn ask_for_all(
    handle: &AgentHandle,
    question: impl FnOnce(oneshot::Sender<Answer>) -> Question,
) -> Result<serde_json::Value, ApiError> {
    let (reply, outcome) = oneshot::channel();
    enqueue(&handle.questions, question(reply)).await?;
    Ok(answer(outcome).await??)
}

/// Asks whether the cluster would accept these orders, one after another. Each has the name of its object, for errors.
/// Returns the warnings that the orders would cause.
pub(crate) async fn dry_run(
    handle: &AgentHandle,
    mut orders: Vec<(String, Order)>,
) -> Result<Vec<String>, ApiError> {
    if let Some(person) = &handle.person {
        let view = handle.view.borrow().clone();
        let network = orders
            .iter()
            .find_map(|(name, order)| Some((name.clone(), person.network_before(&view, order)?)));
        let network =
            network.filter(|(_, network)| orders.iter().all(|(_, order)| order != network));
        let all = network.into_iter().chain(orders);
        orders = all
            .map(|(name, order)| (name, person.order(&view, order)))
            .collect();
    }
    let (names, orders): (Vec<String>, Vec<Order>) = orders.into_iter().unzip();
    let (reply, outcome) = oneshot::channel();
    enqueue(&handle.questions, Question::DryRun { orders, reply }).await?;
    let warnings = answer(outcome).await?.map_err(|(number, why)| {
        let name = names.get(number).map_or("", String::as_str);
        ApiError::Bad(format!("{name}: {why}"))
    })?;
    let shown = |warning: String| {
        handle
            .person
            .as_ref()
            .map_or(warning.clone(), |person| person.shown_text(&warning))
    };
    Ok(warnings.into_iter().map(shown).collect())
}

pub(crate) async fn enqueue<T>(queue: &mpsc::Sender<T>, item: T) -> Result<(), ApiError> {
    match timeout(QUEUE_TIME_MAX, queue.send(item)).await {
        Ok(sent) => sent.map_err(|_| ApiError::Stopping),
        Err(_) => Err(ApiError::Busy),
    }
}

pub(crate) async fn answer<T>(outcome: oneshot::Receiver<T>) -> Result<T, ApiError> {
    match timeout(ANSWER_TIME_MAX, outcome).await {
        Ok(answered) => answered.map_err(|_| ApiError::Stopping),
        Err(_) => Err(ApiError::NoAnswer(ANSWER_TIME_MAX.as_secs())),
    }
}

/// Waits until the view shows the effect of an order, so that clients can read what they just wrote. Gives up after a
/// second, because another order may have undone the effect already.
pub(crate) async fn until_seen(handle: &AgentHandle, shows: impl FnMut(&Arc<ClusterView>) -> bool) {
    if !is_seen_within(VIEW_TIME_MAX, handle, shows).await {
        tracing::debug!("an order was carried out, but the view does not show its effect");
    }
}

/// Waits until `shows` returns true for the view. Returns false if that takes longer than `limit`.
pub(crate) async fn is_seen_within(
    limit: Duration,
    handle: &AgentHandle,
    shows: impl FnMut(&Arc<ClusterView>) -> bool,
) -> bool {
    let mut view = handle.view.clone();
    timeout(limit, view.wait_for(shows)).await.is_ok()
}

/// A receipt as headers, because many answers have no body.
pub(crate) fn receipt_headers(receipt: &Receipt) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("Shoal-Holders", HeaderValue::from(receipt.holders));
    for warning in &receipt.warnings {
        if let Ok(value) = HeaderValue::from_bytes(warning.as_bytes()) {
            headers.append("Shoal-Warning", value);
        }
    }
    headers
}

impl AgentHandle {
    /// Sends a request, and waits for the answer. A person in a namespace gets only the part about that namespace.
    pub(crate) async fn request<T: Serialize + DeserializeOwned>(
        &self,
        request: impl FnOnce(Reply<T>) -> AgentRequest,
    ) -> Result<T, ApiError> {
        let whole = self.request_for_all(request).await?;
        let Some(person) = self.person.as_ref().filter(|one| one.namespace().is_some()) else {
            return Ok(whole);
        };
        // Any text in the answer may have a full name.
        let mut shown = serde_json::json!(whole);
        person.show(&mut shown);
        serde_json::from_value(shown).map_err(|error| ApiError::Unavailable(error.to_string()))
    }

    /// Like [`Self::request`], but the answer is about all namespaces.
    pub(crate) async fn request_for_all<T>(
        &self,
        request: impl FnOnce(Reply<T>) -> AgentRequest,
    ) -> Result<T, ApiError> {
        let (reply, outcome) = oneshot::channel();
        match &self.requests {
            Some(queue) => enqueue(queue, request(reply)).await?,
            None => Box::pin(self.request_by_parts(request(reply))).await?,
        }
        Ok(answer(outcome).await??)
    }
}
