engine:
  topics:
    impl_selection: force_mixed
topics:
  audit:
    description: Every auditor must see every order.
    backend: in_memory
    impl_selection: auto
    policies:
      balanced: { queue_capacity: 3, on_full: drop_newest, max_unacked: 9 }
      broadcast: { queue_capacity: 5, on_lag: disconnect, ack_mode: all }
      ack_propagation: { mode: auto, max_in_flight: 7, timeout: 1m 30s }
      redelivery: { delay: 0, max_attempts: 4, dead_letter_capacity: 6 }
  jobs:
receivers:
  monitor:
    config: { topic: jobs }
groups:
  shop:
    topics:
      jobs:
        impl_selection: auto
        policies:
          balanced: { queue_capacity: 1 }
    exporters:
      intake:
        config: { topic: jobs, ack_propagation: auto }
      lossy:
        config: { topic: jobs, queue_on_full: drop_newest }
    receivers:
      auditor:
        config: { topic: audit, subscription: { mode: broadcast } }
      worker:
        config: { topic: jobs, subscription: { mode: balanced, group: packers } }
    routes:
      orders: { from: { subscription: shop/orders }, to: { exporter: intake }, on_failure: skip }
      archive: { from: { receiver: auditor }, to: { publisher: shop/archive } }
