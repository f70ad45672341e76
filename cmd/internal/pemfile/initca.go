package pemfile

import "strings"

// The common names of the CAs that `troupectl init` creates begin with these prefixes, in all releases.
const (
	InitClientCA = "troupe client CA "
	InitPeerCA   = "troupe peer CA "
)

// IsInitCA reports whether commonName belongs to a CA that `troupectl init` has created.
func IsInitCA(commonName string) bool {
	return strings.HasPrefix(commonName, InitClientCA) || strings.HasPrefix(commonName, InitPeerCA)
}
