package node

import "troupe/cmd/internal/buildinfo"

// Version is troupe's own version.
const Version = buildinfo.Number

// CompatibleVersion is the etcd version whose behaviour this version has. Clients turn features on by it, so it is what
// Status and /version report.
const CompatibleVersion = buildinfo.Compatible
