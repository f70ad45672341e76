package logentry

import (
	"maps"
	"path"
	"strings"
)

// V2Keys are the paths that clients of the v2 API may have left in the v2 store.
type V2Keys map[string]bool

// Apply follows the data of a normal entry. It takes every request for successful, and lets no key expire.
func (keys V2Keys) Apply(data []byte) {
	request, ok := DecodeV2(data)
	if !ok || !strings.HasPrefix(request.Path, "/1/") {
		return
	}
	switch key := path.Clean(request.Path); request.Method {
	case V2Put, V2Post:
		keys[key] = true
	case V2Delete:
		maps.DeleteFunc(keys, func(k string, _ bool) bool { return k == key || strings.HasPrefix(k, key+"/") })
	}
}
