package values

import (
	"context"

	"troupe/cmd/troupectl/internal/kube"
)

// DecodeForSearch is like Decode. For a Kubernetes object, the built-in decoder also returns the original text of the
// strings that the YAML shows escaped or in base64.
func (d Decoder) DecodeForSearch(ctx context.Context, value []byte) ([]byte, []kube.Escaped, error) {
	if d == "" {
		return kube.DecodeWithEscaped(value)
	}
	decoded, err := d.Decode(ctx, value)
	return decoded, nil, err
}
