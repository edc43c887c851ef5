"""The `Backend` that calls real nodes over HTTP. It chooses a node, and repeats each call until it has a result.

A *call* is one operation, and a *try* is one transmission of it to one node. docs/internals/client-policy.md has the
rules that all clients share. Most time limits are in `_runtime._timeouts`, and `_runtime._limits` divides the
connections among the kinds of requests.

- `_cluster`, `_call`, `_lock_calls`, `_results` and `_wire` encode calls, and interpret their results.
- `_failover` and `_tries` repeat a call until one of its tries has a final response.
- `_rejections` decides when a rejection of the credentials is final.
- `_router`, `_nodes`, `_scout` and `_resolve` choose the node of each try.
- `_long_wait`, `_heartbeats` and `_probes` determine when a waiter leaves its node.
- `_batch` and `_batch_support` combine concurrent tries into one request.
- `_renewal_groups` turns the renewals that start together into one call.
- `_direct` and `_blocking` send a try on the calling thread.
- `_watch`, `_events`, `_survey` and `_status` follow a watch, and collect the status of all nodes.
- `_http`, `_connections`, `_response` and `_tls` implement HTTP/1.1 and TLS.

The client starts at the first endpoint, and moves to another one that responds if the first is silent for about half a
second. It later moves to the leader if it can match the leader's advertised address with an endpoint, either literally
or after resolving the endpoint's host name. It never connects to any other address.

The test of each heuristic states its motivation. Before you remove a heuristic, reproduce that case without it.
"""
