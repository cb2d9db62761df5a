//! One client connected to scripted stations.

use tidings::{
    ClientConfig, Duration, Item, Notice, OnFull, Outcome, Publish, RealmId, Sources,
    StationConfig, Subscribe, SubscriptionId,
};
use tidings_sim::{Net, Script, ScriptedStation, fake_signer};

const TOPIC: &str = "test/values";

pub(crate) fn publication() -> Publish {
    Publish::raw(RealmId::of_name("test"), TOPIC, vec![0x01])
}

pub(crate) fn subscription() -> Subscribe {
    Subscribe::new(RealmId::of_name("test"), TOPIC, Sources::Open).on_full(OnFull::Lag)
}

pub(crate) struct Rig {
    pub(crate) net: Net,
}

impl Rig {
    pub(crate) fn new(stations: u64) -> Self {
        Self::with(stations, |config| config)
    }

    pub(crate) fn with(stations: u64, adjust: impl FnOnce(ClientConfig) -> ClientConfig) -> Self {
        let mut net = Net::new(1);
        let add = |key| {
            let config = move || StationConfig::new(fake_signer(key));
            net.scripted_station(ScriptedStation::new(config, net.now()).expect("valid"))
        };
        let stations: Vec<usize> = (0..stations).map(add).collect();
        let config = ClientConfig::new(fake_signer(99))
            .resend_for(Duration::ZERO)
            .order_timeout(Duration::from_millis(250));
        net.client(adjust(config), &stations);
        net.run_for(Duration::from_secs(1));
        Self { net }
    }

    /// Sets the script of the first station.
    pub(crate) fn script(&mut self, script: Script) {
        self.net.at_scripted(0).set_script(script);
    }

    pub(crate) fn run_ms(&mut self, millis: u64) {
        self.net.run_for(Duration::from_millis(millis));
    }

    pub(crate) fn subscribe(&mut self, request: Subscribe) -> SubscriptionId {
        let now = self.net.now();
        let id = self.net.at(0).subscribe(now, request).expect("accepted");
        self.run_ms(0);
        id
    }

    pub(crate) fn publish(&mut self) {
        let now = self.net.now();
        self.net
            .at(0)
            .publish(now, publication())
            .expect("accepted");
        self.run_ms(0);
    }

    pub(crate) fn outcomes(&mut self) -> Vec<Outcome> {
        let settled = self.net.settled(0).into_iter();
        settled.map(|(_, outcome)| outcome).collect()
    }

    /// Drains a stream and describes each item in a word or two.
    pub(crate) fn read(&mut self, id: SubscriptionId) -> Vec<String> {
        let describe = |item| match item {
            Item::Fact(fact) => format!("fact {}", fact.seq()),
            Item::Notice(notice) => match *notice {
                Notice::Gap {
                    reason,
                    count: Some(count),
                    ..
                } => format!("gap {reason} {count}"),
                Notice::Gap { reason, .. } => format!("gap {reason}"),
                Notice::Interrupted { reason, .. } => format!("interrupted {reason}"),
                Notice::SubscriptionRefused { reason, .. } => format!("refused {reason}"),
                other => other.code().to_string(),
            },
            other => format!("{other:?}"),
        };
        self.net.items(0, id).into_iter().map(describe).collect()
    }
}
