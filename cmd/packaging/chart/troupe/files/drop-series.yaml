# Prometheus metric_relabel_configs that drop the details of troupe's actors, which no alert needs.
- action: drop
  source_labels: [__name__]
  regex: troupe_actor_(turn_seconds_bucket|turns_total|wait_seconds_(sum|count)|mailbox_(aborted|admitted|coalesced|whispered)_total)
# An alert needs these buckets for raft, raft/wal, raft/apply and store.
- action: drop
  source_labels: [__name__, kind]
  regex: troupe_actor_wait_seconds_bucket;(archive|audit|auth|backend|backup|gateway|lease|member|watch|store/|raft/(peer|snapshot|versions|wal/)).*
