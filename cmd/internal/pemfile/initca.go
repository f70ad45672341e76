package pemfile

import "strings"

// The common names of the CAs that `troupectl init` makes begin like this, in all releases.
const (
	InitClientCA = "troupe client CA "
	InitPeerCA   = "troupe peer CA "
)

// IsInitCA reports whether a common name is that of a CA from `troupectl init`.
func IsInitCA(commonName string) bool {
	return strings.HasPrefix(commonName, InitClientCA) || strings.HasPrefix(commonName, InitPeerCA)
}
