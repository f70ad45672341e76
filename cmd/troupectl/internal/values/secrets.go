package values

import "strings"

// IsSecret reports whether a key lies below a folder named "secrets", as the keys of Kubernetes Secrets do with any
// --etcd-prefix.
func IsSecret(key string) bool {
	return strings.HasPrefix(key, "secrets/") || strings.Contains(key, "/secrets/")
}
