topics:
  orders:
    policies:
      balanced: { queue_capacity: 500 }
      ack_propagation: { mode: auto, timeout: 2m }
exporters:
  intake:
    config: { topic: orders }
receivers:
  packer:
    config: { topic: orders, subscription: { mode: balanced, group: packers } }
  archiver:
    config: { topic: orders, subscription: { mode: balanced, group: archive } }
routes:
  orders: { from: { subscription: shop/orders/* }, to: { exporter: intake } }
  archive: { from: { receiver: archiver }, to: { publisher: shop/archive } }
