//! The routes. Each request is safe to repeat, on any replica.

use crate::catalogue::list_price;
use crate::checkout::{CHECKOUT, Order, REVIEW, Receipt};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use fusee::{Client, Engine, Failure, kind};
use serde::Deserialize;
use serde_json::{Value, json};

pub fn router(engine: &Engine) -> Router {
    Router::new()
        .route("/orders", post(place))
        .route("/orders/{id}/review", post(review))
        .route("/orders/{id}", get(receipt))
        .route("/status", get(Json(json!({"hostPid": engine.host_pid()}))))
        .with_state(engine.client())
}

/// Answers once the order is on disk, in a group on a majority of the disks.
async fn place(State(client): State<Client>, Json(order): Json<Order>) -> Result<impl IntoResponse, Problem> {
    validate(&order).map_err(|text| Problem(StatusCode::BAD_REQUEST, text.into()))?;
    let run = client.start(CHECKOUT, &order.id, &order).request_id(&order.id).await?;
    if run.input_differs() {
        return Err(Problem(StatusCode::CONFLICT, format!("another order has the ID {}", order.id)));
    }
    Ok((StatusCode::ACCEPTED, Json(json!({"order": order.id}))))
}

fn validate(order: &Order) -> Result<(), &'static str> {
    let is_plain = order.id.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if !is_plain || !(1..=64).contains(&order.id.len()) {
        return Err("id must have 1 to 64 letters, digits, hyphens or underscores");
    }
    if !(1..=1000).contains(&order.qty) {
        return Err("qty must be between 1 and 1000");
    }
    list_price(order).map(|_| ())
}

#[derive(Deserialize)]
struct Review {
    agrees: bool,
}

async fn review(
    State(client): State<Client>,
    Path(id): Path<String>,
    Json(review): Json<Review>,
) -> Result<Json<Value>, Problem> {
    let taken = match client.get(CHECKOUT, &id).signal(REVIEW, &review.agrees).id("review").await {
        Ok(()) => true,
        Err(error) if error.is(kind::WORKFLOW_FINISHED) || error.is(kind::INPUT_DIFFERS) => false,
        Err(error) => return Err(error.into()),
    };
    Ok(Json(json!({"taken": taken})))
}

/// Waits until the order has finished, or the customer hangs up.
async fn receipt(State(client): State<Client>, Path(id): Path<String>) -> Result<Json<Receipt>, Problem> {
    Ok(Json(client.get(CHECKOUT, &id).result().await?))
}

struct Problem(StatusCode, String);

impl From<Failure> for Problem {
    fn from(error: Failure) -> Self {
        if error.is(kind::ENGINE) {
            // The engine is closing, or its group has no quorum. The customer should try another replica.
            Self(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
        } else if error.is(kind::RUN_NOT_FOUND) {
            Self(StatusCode::NOT_FOUND, "no such order".into())
        } else {
            eprintln!("a request has failed: {error:?}");
            Self(StatusCode::INTERNAL_SERVER_ERROR, "the request has failed".into())
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        (self.0, Json(json!({"error": self.1}))).into_response()
    }
}
