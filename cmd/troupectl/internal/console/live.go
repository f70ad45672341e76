package console

import (
	"context"
	"crypto/fips140"
	"errors"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/console/cluster"
	"troupe/cmd/troupectl/internal/kv"
	"troupe/cmd/troupectl/internal/listing"
)

// A page gets its live updates over a websocket. Browsers allow only six HTTP connections to a host, but more
// websockets. Each websocket has one watch, on exactly the key range that the page shows. When either the websocket or
// the watch ends, the other ends too. The browser then opens a new websocket, which continues at the first revision
// that the browser has not received. It gives up if that cannot succeed, for example because the revision is compacted.

const (
	// updateInterval is the time between two updates to the browser. The events of one interval are merged, so that a busy
	// key costs the browser no more than a quiet key. An update is also sent if nothing has changed, to show that the
	// websocket is alive.
	updateInterval = 300 * time.Millisecond
	// sendTimeout limits each write to the websocket, so that the watch ends if the browser has stopped reading.
	sendTimeout = 10 * time.Second
	// pendingRowsMax is the most rows that one update may contain. It bounds the update's memory.
	pendingRowsMax = 2000
)

var errTooManyRows = errors.New("too many rows have changed")

// update is a message to the browser.
type update struct {
	// Next is the first revision that the browser has not received. It is a string in JSON, because JavaScript's numbers
	// are floats.
	Next int64 `json:"next,string,omitempty"`
	// Changed is true if there were events since the previous update. Rows contains the changed table rows by their ID,
	// and stays empty if the page shows a single key.
	Changed bool                  `json:"changed,omitempty"`
	Rows    map[string]*rowUpdate `json:"rows,omitempty"`
	// Problem tells the user why the updates have ended, and is set only in a websocket's last message. Final means that a
	// new websocket would fail too.
	Problem string `json:"problem,omitempty"`
	Final   bool   `json:"final,omitempty"`
}

type rowUpdate struct {
	// Markup is the row's new HTML. It is empty for a deleted key.
	Markup string `json:"markup,omitempty"`
	// Added is the number of keys that were created in the row, minus the number that were deleted. A row can stand for a
	// whole folder.
	Added int64 `json:"added"`

	row     row
	deleted bool
}

// follow turns on live updates for the page, beginning after revision, which is the revision that the page shows. It
// does nothing for a page of a past revision, or for a page that lists who may use the keys. If there is no quorum, the
// updates begin when the quorum returns.
func (v *visit) follow(shown link, revision int64) {
	// A page that lists who may use a key is not live, because each change would read all users and roles again.
	if v.Revision == 0 && !v.askedWhoCan() {
		v.Live = shown.On("live").With("page", shown.page).At("next", revision+1).String()
	}
}

func (v *visit) live() error {
	next, err := v.revisionIn("next")
	if err != nil {
		return err
	}
	var socket *websocket.Conn
	// The websocket handshake uses SHA-1, which strict FIPS 140 mode forbids. That is safe to allow, because the hash
	// protects nothing here.
	fips140.WithoutEnforcement(func() { socket, err = websocket.Accept(v.w, v.r, nil) })
	if err != nil {
		return nil // Accept has already sent an error response
	}
	defer socket.CloseNow()
	v.ctx = socket.CloseRead(v.ctx)
	send := func(u update) error {
		ctx, cancel := context.WithTimeout(v.ctx, sendTimeout)
		defer cancel()
		return wsjson.Write(ctx, socket, u)
	}
	err = v.connect()
	if err == nil && v.Source.Alone == "" {
		err = v.stream(next, send)
	}
	if send(v.farewell(err)) == nil {
		_ = socket.Close(websocket.StatusNormalClosure, "") // Close waits until the browser has the last message
	}
	return nil
}

func (v *visit) farewell(err error) update {
	switch {
	case v.Source.Alone != "":
		return update{Problem: v.Source.Trouble()}
	case errors.Is(err, rpctypes.ErrCompacted):
		return update{Problem: "The changes that this page has missed are compacted.", Final: true}
	case errors.Is(err, rpctypes.ErrFutureRev):
		return update{Problem: "The cluster has gone back to an earlier revision, as after a restore.", Final: true}
	case errors.Is(err, errTooManyRows):
		return update{Problem: "More keys have changed than one page can show.", Final: true}
	case cluster.Denied(err):
		return update{Problem: "Your user no longer has the permission to read this.", Final: true}
	}
	return update{Problem: "The connection to the cluster is lost."}
}

// delivery is one batch of events from the watch, together with the first revision that the watch has not reported yet.
type delivery struct {
	events []*clientv3.Event
	next   int64
}

// stream watches the page's keys from revision next, and sends updates until the watch or the websocket fails.
func (v *visit) stream(next int64, send func(update) error) error {
	from, end := v.query().Bounds()
	if v.Here.Get("page") == "key" {
		from, end = v.Here.Get("key"), ""
	}
	if now, err := v.get(from, clientv3.WithCountOnly()); err != nil {
		return err
	} else if now.Header.Revision < next-1 { // a watch on a future revision would wait without an error
		return rpctypes.ErrFutureRev
	}
	ctx, cancel := context.WithCancelCause(v.ctx)
	defer cancel(nil)
	deliveries := make(chan delivery)
	go func() {
		request := &pb.WatchCreateRequest{Key: []byte(from), RangeEnd: []byte(end), StartRevision: next}
		cancel(kv.Follow(ctx, v.env, v.Source.Client, request, func(events []*clientv3.Event, next int64) error {
			select {
			case deliveries <- delivery{events, next}:
			case <-ctx.Done():
			}
			return ctx.Err()
		}))
	}()
	pending := update{Rows: map[string]*rowUpdate{}}
	var due <-chan time.Time // nil until the watch is created
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case d := <-deliveries:
			if err := v.merge(&pending, d); err != nil {
				return err
			}
			if due == nil {
				due = time.After(0)
			}
		case <-due:
			if err := v.renderRows(pending); err != nil {
				return err
			}
			if err := send(pending); err != nil {
				return err
			}
			pending.Changed = false
			clear(pending.Rows)
			due = time.After(updateInterval)
		}
	}
}

// merge adds the events of d to the pending update u. It builds the table rows from the events alone, and reads nothing
// from the cluster.
func (v *visit) merge(u *update, d delivery) error {
	u.Next = d.next
	u.Changed = u.Changed || len(d.events) > 0
	page := v.Here.Get("page")
	if page == "key" {
		return nil
	}
	q := v.query()
	for _, event := range d.events {
		var change rowUpdate
		if event.Type == clientv3.EventTypeDelete {
			change.Added = -1
		} else if event.IsCreate() {
			change.Added = 1
		}
		if name, folder := listing.EntryOf(q.Prefix, string(event.Kv.Key)); folder && page == "keys" {
			change.row = v.newRow(q, listing.Entry{Name: name, Folder: true})
		} else {
			change.row = v.keyRow(q, event.Kv)
			change.deleted = change.Added < 0
		}
		id := change.row.ID()
		if earlier := u.Rows[id]; earlier != nil {
			change.Added += earlier.Added
		}
		u.Rows[id] = &change
		if len(u.Rows) > pendingRowsMax {
			return errTooManyRows
		}
	}
	return nil
}

func (v *visit) renderRows(u update) error {
	name := "row"
	if v.Here.Get("page") == "lock" {
		name = "contender"
	}
	for _, change := range u.Rows {
		if change.deleted {
			continue
		}
		var markup strings.Builder
		if err := templates().ExecuteTemplate(&markup, name, change.row); err != nil {
			return err
		}
		change.Markup = markup.String()
	}
	return nil
}
