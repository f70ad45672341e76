//go:build slow

package console

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/harness"
)

// Tabs share the console's connection, member list and caches. The campaign race relies on this test.
func TestPages_ServeSeveralTabsAtOnce(t *testing.T) {
	_, s, u := startSingle(t, "--write")
	s.put("/app/shared", "needle")
	var tabs sync.WaitGroup
	for i := range 4 {
		tabs.Go(func() {
			t.Run(fmt.Sprint("tab", i), func(t *testing.T) {
				tab := &ui{t: t, link: u.link, origin: u.origin}
				for round := range 2 {
					tab.visitPages(store{s.Client, t}, fmt.Sprintf("/app/%d-%d", i, round))
				}
			})
		})
	}
	tabs.Wait()
}

// visitPages writes a key, and looks for it on the pages and in the live updates.
func (u *ui) visitPages(s store, key string) {
	ctx := harness.Context(u.t, waitTimeout)
	socket, _, err := websocket.Dial(ctx, u.link+"live?page=keys&prefix=/app/&next=2", nil)
	must(u.t, err)
	defer socket.CloseNow()
	s.put(key, "needle", clientv3.WithLease(s.grant()))
	for message := []byte{}; !strings.Contains(string(message), key); {
		_, message, err = socket.Read(ctx)
		must(u.t, err)
	}
	for _, page := range []string{"keys?prefix=/app/", "key?key=" + key, "changes?prefix=/app/"} {
		u.get(page).is(http.StatusOK, strings.TrimPrefix(key, "/app/"))
	}
	for _, page := range []string{"find?q=needle", "leases", "members", "change?do=create"} {
		u.get(page).is(http.StatusOK)
	}
	if checks := u.post("doctor", ""); checks.status != http.StatusOK {
		checks.is(http.StatusConflict, "already running for another tab")
	}
}
