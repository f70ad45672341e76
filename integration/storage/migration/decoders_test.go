//go:build compat

package migration

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/emptypb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// callRaw sends an encoded request as it is, through the member as the leader, and returns the encoded response.
func callRaw(t *testing.T, c *clustertest.Cluster, m *clustertest.Member, method, encoded string) string {
	t.Helper()
	var request, response emptypb.Empty
	request.ProtoReflect().SetUnknown([]byte(encoded))
	conn := m.Conn(t)
	clustertest.Retry(t, method, func(ctx context.Context) error {
		c.MoveLeader(t, m)
		err := conn.Invoke(ctx, "/etcdserverpb."+method, &request, &response)
		if err != nil && strings.Contains(err.Error(), "already exists") {
			return nil // an earlier attempt was applied
		}
		return err
	})
	return string(response.ProtoReflect().GetUnknown())
}

func TestEtcd35_RequestsThatOneDecoderRefusesHaveOneEffect(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: []harness.Kind{harness.Etcd35, harness.Troupe}, Args: serverArgs})
	old, ours := c.Members[0], c.Members[1]
	const user, latin1 = "\x0a\x01u", "caf\xe9"
	callRaw(t, c, old, "KV/Put", "\x0a\x01a\x80\x80\x80\x80\x10\x01") // with field 2^29
	callRaw(t, c, old, "Auth/RoleAdd", "\x0a\x04"+latin1)
	callRaw(t, c, old, "Auth/UserAdd", user+"\x1a\x05\x08\x01\x9b\x06\x0c") // its options hold a malformed group
	callRaw(t, c, old, "Auth/UserGrantRole", user+"\x12\x04"+latin1)
	// Each of these ends with a number that is encoded as bytes.
	callRaw(t, c, ours, "KV/Put", "\x0a\x01b\x1a\x00")
	callRaw(t, c, ours, "KV/Txn", "\x12\x07\x12\x05\x0a\x01c\x1a\x00")
	callRaw(t, c, ours, "KV/DeleteRange", "\x0a\x01b\x1a\x00")
	c.Converge(t)

	old.Swap(t, harness.Troupe)
	ours.Swap(t, harness.Etcd35)
	for m, role := range map[*clustertest.Member]string{old: "caf\uFFFD", ours: latin1} {
		if got := callRaw(t, c, m, "Auth/UserGet", user); !strings.HasSuffix(got, role) {
			t.Errorf("%s read %q from the other kind's database", m, got)
		}
		if keys := m.MustCtl(t, "get", "a", "d", "--keys-only"); strings.Join(strings.Fields(keys), "") != "ac" {
			t.Errorf("%s has the keys %q", m, keys)
		}
	}
}
