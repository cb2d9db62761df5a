//! Tests the example `service`, as you could test your own.

#[expect(dead_code, reason = "the tests replace its `main`")]
#[path = "../../examples/service.rs"]
mod example;
mod load;
mod sends;

use tidings::call::{Call, CallError};
use tidings::{RealmId, Sources};
use tidings_tokio::testbed::{Bed, Host};
use tidings_tokio::{Node, Reader};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Duration, Instant, timeout};

use crate::{ORDERS, open, private_bed, sleep_ms};

/// The service has a round trip of 300 ms to its station.
struct Shop {
    bed: Bed,
    host: Host,
    customer: Node,
    orders: Reader,
    /// Dropping it stops the service.
    stop: oneshot::Sender<()>,
    /// Returns whether the service has ended without an error.
    service: JoinHandle<bool>,
}

impl Shop {
    async fn open() -> Self {
        let bed = private_bed(0);
        let (host, (stop, stopped)) = (bed.invite("shop"), oneshot::channel());
        bed.with(|bed| bed.delay(host, Duration::from_millis(150)));
        let run = example::run(open(&bed, host).await, stopped);
        let service = tokio::spawn(async { run.await.is_ok() });
        let customer = open(&bed, bed.invite("customer")).await;
        let orders = customer.read(ORDERS, Sources::Invited).await.unwrap();
        sleep_ms(5_000).await;
        Self {
            bed,
            host,
            customer,
            orders,
            stop,
            service,
        }
    }

    fn order(
        &self,
        number: u32,
        timeout_s: u64,
    ) -> impl Future<Output = Result<Vec<u8>, CallError>> + use<> {
        let (customer, shop) = (
            self.customer.clone(),
            self.bed.with(|bed| bed.id(self.host)),
        );
        let call = Call::new(RealmId::of_name("demo"), shop, "order", number.to_string());
        async move {
            customer
                .call(&call.timeout(Duration::from_secs(timeout_s)))
                .await
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_placed_order_gets_its_reply_although_the_service_stops() {
    let mut shop = Shop::open().await;
    let calls = JoinSet::from_iter((0..100).map(|number| shop.order(number, 30)));
    for _ in 0..100 {
        shop.orders.next_fact().await.unwrap().unwrap();
    }
    // The link breaks with the last replies on their way, just as the service stops.
    sleep_ms(200).await;
    shop.bed.with(|bed| bed.cut(shop.host));
    shop.bed.with(|bed| bed.restore(shop.host));
    let late = shop.order(100, 30);
    drop(shop.stop);
    assert!(shop.service.await.unwrap());
    assert_eq!(calls.join_all().await, vec![Ok(b"placed".to_vec()); 100]);
    assert_eq!(late.await, Err(CallError::NoResponder));
    shop.bed.check().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_order_without_time_for_its_reply_is_not_placed() {
    let mut shop = Shop::open().await;
    let result = shop.order(0, 1).await;
    assert!(matches!(result, Err(CallError::Failed(_))), "{result:?}");
    let placed = timeout(Duration::from_secs(60), shop.orders.next_fact());
    placed.await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn a_service_without_a_station_stops_within_its_limits() {
    let mut shop = Shop::open().await;
    tokio::spawn(shop.order(0, 60));
    shop.orders.next_fact().await.unwrap().unwrap();
    shop.bed.with(|bed| bed.cut(shop.host));
    let began = Instant::now();
    drop(shop.stop);
    assert!(!shop.service.await.unwrap());
    assert_eq!(began.elapsed().as_secs(), 24);
}
