cluster_name: shop
endpoint_snitch: GossipingPropertyFileSnitch
auto_bootstrap: false
max_hint_window: 3h
commitlog_sync: periodic
commitlog_sync_period: 10s
