package proto

// The gRPC metadata keys with which a client sends its user name and password to a member that cannot issue a token,
// because the member is starting, has no quorum or is behind. Such a member accepts these credentials only for calls
// that stay on that member and change no key. etcd ignores them.
const (
	UserMetadata     = "troupe-user-bin"
	PasswordMetadata = "troupe-password-bin"
)

// StaleMetadata is the gRPC metadata key with which a client accepts a possibly stale snapshot from a member that has
// found no quorum since its start. The value is ignored.
const StaleMetadata = "troupe-stale"

// ProbeMetadata is the gRPC metadata key that marks a call whose client expects that permission may be denied, and
// continues if it is. A member writes such a denial to the audit log, but does not show it as the client's last denial
// on /debug/clients. The value is ignored.
const ProbeMetadata = "troupe-probe"
