//! Two stations each have a distributor, and the host of one fails.

use std::fs::{self, File};

use crate::backbone::realm::{Realm, run_in};
use crate::common::{Running, tidings, wait_until};

#[test]
#[ignore = "slow"]
fn a_member_gets_a_key_while_either_host_is_frozen() {
    let Some(realm) = Realm::start() else { return };
    let run = |line: String| run_in(&realm.folder, &line);
    let (at, trust) = (&realm.witness.address, &realm.trust);
    let org = run("org create acme acme.key --realm demo".into());
    run(format!("realm admit realm.key {org} --station {at}"));
    let alice = run("id alice".into());
    let grant = run(format!("org grant acme.key {alice}"));
    fs::write(realm.folder.join("alice.grant"), grant).unwrap();
    let hosts = ["one", "two"].map(|key| {
        let (id, station) = (run(format!("keygen {key}")), realm.station());
        realm.issue("admit", key);
        run(format!(
            "org delegate acme.key {id} --distributor --station {at}"
        ));
        let log = realm.folder.join(format!("{key}.log"));
        let file = File::create(&log).unwrap();
        let mut command = tidings(&["distributor", "run", "acme", "--key", key]);
        command.args(["--trust", trust, "--station", &station.address]);
        command.args(["--keep-keys", "70m"]);
        command.stdout(file.try_clone().unwrap()).stderr(file);
        let distributor = Running::start(command.current_dir(&realm.folder));
        wait_until(|| fs::read_to_string(&log).unwrap().contains("is ready"));
        (station, distributor)
    });
    let member = format!("--key alice --grant alice.grant --group demo/acme --trust {trust}");
    for (station, distributor) in &hosts {
        station.process.signal("-STOP");
        distributor.signal("-STOP");
        run(format!("pub demo/acme/a -m hello {member} --station {at}"));
        station.process.signal("-CONT");
        distributor.signal("-CONT");
    }
}
