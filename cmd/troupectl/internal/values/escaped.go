package values

import (
	"context"

	"troupe/cmd/troupectl/internal/kube"
)

// DecodeForSearch is Decode, and also returns the strings that a Kubernetes object's YAML does not show as they are.
func (d Decoder) DecodeForSearch(ctx context.Context, value []byte) ([]byte, []kube.Escaped, error) {
	if d == "" {
		return kube.DecodeWithEscaped(value)
	}
	decoded, err := d.Decode(ctx, value)
	return decoded, nil, err
}
