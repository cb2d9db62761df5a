//! Starts, steers and ends the program of one node.

use std::sync::{Arc, Mutex};

use tidings_tokio::testbed::{Bed, Host};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;

use super::limits;
use super::program::{Command, Order, Program, Switches};

pub(super) struct Application {
    bed: Bed,
    host: Host,
    program: Arc<Program>,
    /// `None` while the node is stopped.
    process: Option<Process>,
    /// The panics of its tasks, which assert what the checker does not see.
    mistakes: Arc<Mutex<Vec<String>>>,
}

struct Process {
    task: AbortHandle,
    orders: mpsc::UnboundedSender<Order>,
    switches: watch::Sender<Switches>,
    /// Each unfinished order has a clone.
    open_orders: Arc<()>,
}

impl Application {
    pub(super) fn start(bed: &Bed, host: Host, program: Program) -> Self {
        if let Some(station) = program.role.only_station {
            bed.with(|bed| bed.dial_only(host, bed.station(station)));
        }
        let mut application = Self {
            bed: bed.clone(),
            host,
            program: Arc::new(program),
            process: None,
            mistakes: Arc::default(),
        };
        application.restart();
        application
    }

    /// Crashes the node if it runs, and starts it again.
    pub(super) fn restart(&mut self) {
        let builder = match &self.program.outbox {
            Some(folder) => self.bed.node_with_outbox(self.host, folder).unwrap(),
            None => self.bed.node(self.host),
        };
        self.abort();
        let builder = builder.limits(limits::apply(&self.program.role.limits));
        let ((orders, inbox), switches) = (mpsc::unbounded_channel(), watch::Sender::default());
        let task = tokio::spawn(Arc::clone(&self.program).run(builder, inbox, switches.clone()));
        self.process = Some(Process {
            task: task.abort_handle(),
            orders,
            switches,
            open_orders: Arc::default(),
        });
        let mistakes = Arc::clone(&self.mistakes);
        tokio::spawn(async move {
            let panic = task.await.err().filter(|error| error.is_panic());
            mistakes
                .lock()
                .unwrap()
                .extend(panic.map(|it| it.to_string()));
        });
    }

    /// Ends the tasks of a node that has crashed.
    pub(super) fn abort(&mut self) {
        if let Some(process) = self.process.take() {
            process.task.abort();
        }
    }

    /// Ends each pause of the program, or starts it again if it has ended.
    pub(super) fn recover(&mut self) {
        match self.running() {
            Some(_) => self.switch(Switches::resume),
            None => self.restart(),
        }
    }

    pub(super) fn command(&self, command: Command, value: u32) {
        if let Some(process) = self.running() {
            let _open = Arc::clone(&process.open_orders);
            process
                .orders
                .send(Order {
                    command,
                    value,
                    _open,
                })
                .ok();
        }
    }

    pub(super) fn switch(&self, change: impl FnOnce(&mut Switches)) {
        if let Some(process) = self.running() {
            process.switches.send_modify(change);
        }
    }

    /// Whether the program runs, and has carried out each command.
    pub(super) fn is_idle(&self) -> bool {
        (self.running()).is_some_and(|process| Arc::strong_count(&process.open_orders) == 1)
    }

    pub(super) fn mistakes(&self) -> Vec<String> {
        self.mistakes.lock().unwrap().clone()
    }

    fn running(&self) -> Option<&Process> {
        self.process.as_ref().filter(|it| !it.task.is_finished())
    }
}
