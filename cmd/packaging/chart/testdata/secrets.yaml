# The alternatives to everything.yaml.
size: 1
tls: {secret: server, peerSecret: peer, clientCertAuth: false}
backup: {claim: backups}
restore: {moment: "2026-12-26 14:02 UTC"}
networkPolicy: {enabled: true}
openShift: true
