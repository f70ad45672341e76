package node

import "troupe/cmd/internal/version"

// Version is troupe's own version.
const Version = version.Number

// CompatibleVersion is the etcd version whose behaviour this version has. Clients turn features on by it, so it is what
// Status and /version report.
const CompatibleVersion = version.Compatible
