//! Passes the rows of two PostgreSQL drivers and the objects of a payment client through workflows.

use chrono::{DateTime, NaiveDateTime, Utc};
use fusee::options::Action;
use fusee::{Config, Ctx, Payload, Result, Workflow, testing};
use paypal_rs::{Client, PaypalEnv, api::orders::ShowOrderDetails};
use rust_decimal::Decimal;
use serde_json::{Value, json};
use sqlx::Connection;
use std::io::{BufRead, BufReader, Write};
use uuid::Uuid;

/// Checks a value as the result of a step, and as the input and the result of a run and of its successor.
/// The test engine replays both runs.
async fn assert_passes<T: Payload + Clone + Send + Sync>(value: T) {
    let (workflow, loaded) = (|| Workflow::<T, (T, T)>::new("pass"), value.clone());
    let code = move |ctx: Ctx, input: T| {
        let loaded = loaded.clone();
        async move {
            if ctx.info().ordinal == 1 {
                return ctx.continue_as_new(workflow(), &loaded).await;
            }
            Ok((input, ctx.step("load", move |_, ()| std::future::ready(Ok(loaded.clone())), &()).await?))
        }
    };
    let config = Config::new().strict(true).diagnostic("lossy-value", Action::Error);
    testing::run(config.workflow(workflow().define(code)), async |engine| {
        assert_eq!(
            json!(engine.start(workflow(), "run", &value).await?.result().await?),
            json!([value, value])
        );
        Ok(())
    })
    .await;
}

const QUERY: &str = r#"SELECT gen_random_uuid(), 9007199254740993, 19.90, 0.1::real, now(), localtimestamp,
    ARRAY['é', NULL], '\x00ff'::bytea, extra::jsonb FROM (VALUES ('{"a":[1.5]}'), ('null'), (NULL)) AS t (extra)"#;

type Row =
    (Uuid, i64, Decimal, f32, DateTime<Utc>, NaiveDateTime, Vec<Option<String>>, Vec<u8>, Option<Value>);

#[tokio::test]
async fn rows_of_sqlx() -> Result<()> {
    let mut connection = sqlx::PgConnection::connect(&std::env::var("FUSEE_TEST_POSTGRESQL")?).await?;
    let rows: Vec<Row> = sqlx::query_as(QUERY).fetch_all(&mut connection).await?;
    assert_eq!(rows[1].8, Some(Value::Null));
    assert_passes(sqlx::types::Json(rows)).await;
    Ok(())
}

#[tokio::test]
async fn rows_of_tokio_postgres() -> Result<()> {
    let (client, connection) =
        tokio_postgres::connect(&std::env::var("FUSEE_TEST_POSTGRESQL")?, tokio_postgres::NoTls).await?;
    tokio::spawn(connection);
    let rows: Vec<Row> = client
        .query(QUERY, &[])
        .await?
        .iter()
        .map(|r| (r.get(0), r.get(1), r.get(2), r.get(3), r.get(4), r.get(5), r.get(6), r.get(7), r.get(8)))
        .collect();
    assert_eq!(rows[1].8, Some(Value::Null));
    assert_passes(rows).await;
    Ok(())
}

#[tokio::test]
async fn an_order_of_paypal() -> Result<()> {
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let endpoint = PaypalEnv::Mock(format!("http://{}", listener.local_addr()?));
    std::thread::spawn(move || {
        let body = r#"{"id":"7","status":"COMPLETED","intent":"CAPTURE","create_time":"2030-01-31T09:00:00Z",
            "purchase_units":[{"amount":{"currency_code":"EUR","value":"9.90"}}],
            "links":[{"href":"/v2/checkout/orders/7","rel":"self","method":"GET"}]}"#;
        let (mut socket, _) = listener.accept()?;
        BufReader::new(&socket).lines().map_while(Result::ok).find(String::is_empty);
        write!(socket, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len())
    });
    let order =
        Client::new("dummy".into(), "dummy".into(), endpoint).execute(&ShowOrderDetails::new("7")).await?;
    assert_eq!(json!(order)["purchase_units"][0]["amount"]["value"], "9.90");
    assert_passes(order).await;
    Ok(())
}
