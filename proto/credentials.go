package proto

// The gRPC metadata by which a caller names itself to a member that cannot issue a token, because it has no quorum or
// is behind. Such a member accepts them for calls that change no key. etcd ignores them.
const (
	UserMetadata     = "troupe-user-bin"
	PasswordMetadata = "troupe-password-bin"
)

// StaleMetadata is the gRPC metadata by which a caller accepts a snapshot from a member that has found no quorum since
// its start. Its value does not matter.
const StaleMetadata = "troupe-stale"

// ProbeMetadata is the gRPC metadata that marks a call whose caller expects a denial, and goes on after one. A member
// audits such a denial, but does not list it as the client's last. Its value does not matter.
const ProbeMetadata = "troupe-probe"
