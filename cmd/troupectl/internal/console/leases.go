package console

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/console/cluster"
	"troupe/cmd/troupectl/internal/pager"
)

const (
	pageLeases   = 50
	leasesAtOnce = 5
	// listedLeaseKeys is how many keys of each lease the list of all leases shows.
	listedLeaseKeys = 3
	// leaseResponseBytesMax limits the response that lists all leases, and the response that lists one lease's keys.
	// etcd's API cannot paginate either of them.
	leaseResponseBytesMax = 4 << 20
	// contendersMax is the largest number of keys that the lock page asks a member to sort. The limit protects the member
	// if the prefix is really a large folder, and not a lock.
	contendersMax = 10000
)

type leaseView struct {
	ID int64
	// TTL is the remaining time, and Granted is the time to which a keep-alive resets it. Both are in seconds.
	TTL, Granted int64
	Keys         []row
	// Further is the number of keys that follow Keys and are not shown. Next is the first of them.
	Further int64
	Next    string
	// Note explains why the lease's keys could not be read, or is empty.
	Note string
	// Decimal is set if the ID that the user typed matches two live leases, one in hexadecimal and one in decimal. The
	// page shows the first lease, and Decimal is the ID of the second.
	Decimal int64
}

// Ended reports whether the lease has expired, was revoked, or never existed.
func (l leaseView) Ended() bool { return l.Granted == 0 }

// Times returns the remaining and the granted time.
func (l leaseView) Times() string {
	return fmt.Sprint(time.Duration(max(l.TTL, 0))*time.Second, " of ", time.Duration(l.Granted)*time.Second)
}

type leasesView struct {
	Leases []leaseView
	Total  int64
	// Next is the first ID of the next page.
	Next string
	// Note explains why the leases could not be listed, or is empty.
	Note string
}

func parseLease(text string) (int64, error) {
	id, err := strconv.ParseInt(strings.TrimPrefix(strings.ToLower(strings.TrimSpace(text)), "0x"), 16, 64)
	if err != nil {
		return 0, badInput(fmt.Sprintf("A lease's ID is a hexadecimal number, which %q is not.", text))
	}
	return id, nil
}

// readLease returns a lease with up to keysMax of its keys, starting at the key in the URL parameter "from".
func (v *visit) readLease(id int64, keysMax int) (leaseView, error) {
	ctx, cancel := v.env.Timeout(v.ctx)
	defer cancel()
	r, err := clientv3.RetryLeaseClient(v.Source.Client).LeaseTimeToLive(ctx,
		&pb.LeaseTimeToLiveRequest{ID: id, Keys: keysMax > 0}, grpc.MaxCallRecvMsgSize(leaseResponseBytesMax))
	if keysMax > 0 && (pager.TooLarge(err) || cluster.Denied(err)) {
		view, failure := v.readLease(id, 0)
		view.Note = "Your user has no permission to read all of its keys."
		if pager.TooLarge(err) {
			view.Note = `It has too many keys to show. "troupectl lease timetolive ID --keys" lists them.`
		}
		return view, failure
	} else if err != nil {
		return leaseView{}, err
	}
	view := leaseView{ID: id, TTL: r.TTL, Granted: r.GrantedTTL}
	slices.SortFunc(r.Keys, bytes.Compare)
	first, _ := slices.BinarySearchFunc(r.Keys, []byte(v.Here.Get("from")), bytes.Compare)
	keys := r.Keys[first:]
	if len(keys) > keysMax {
		view.Further = int64(len(keys) - keysMax)
		view.Next = string(keys[keysMax])
		keys = keys[:keysMax]
	}
	for _, key := range keys {
		view.Keys = append(view.Keys, row{Name: string(key), Lease: id})
	}
	return view, nil
}

// readLeases reads the leases with the given IDs, in order. It stops after pageLeases leases, or once listBudget has
// passed.
func (v *visit) readLeases(ids []int64, keysMax int) (leases []leaseView, err error) {
	began := time.Now()
	for batch := range slices.Chunk(ids[:min(len(ids), pageLeases)], leasesAtOnce) {
		views := make([]leaseView, len(batch))
		failures := make([]error, len(batch))
		cli.Each(batch, func(i int, id int64) { views[i], failures[i] = v.readLease(id, keysMax) })
		leases = append(leases, views...)
		if err := cmp.Or(failures...); err != nil || time.Since(began) > listBudget {
			return leases, err
		}
	}
	return leases, nil
}

func (v *visit) leases() error {
	first, err := parseLease(cmp.Or(v.Here.Get("first"), strconv.FormatInt(math.MinInt64, 16)))
	if err != nil {
		return err
	}
	ctx, cancel := v.env.Timeout(v.ctx)
	defer cancel()
	list, err := clientv3.RetryLeaseClient(v.Source.Client).LeaseLeases(ctx, &pb.LeaseLeasesRequest{},
		grpc.MaxCallRecvMsgSize(leaseResponseBytesMax))
	view := leasesView{Total: int64(len(list.GetLeases()))}
	switch {
	case pager.TooLarge(err):
		view.Note = "There are too many leases to list."
	case cluster.Denied(err):
		view.Note = "Your user has no permission to list the leases, which takes reading the keys of all."
	case err != nil:
		return err
	}
	var ids []int64
	for _, lease := range list.GetLeases() {
		if lease.ID >= first {
			ids = append(ids, lease.ID)
		}
	}
	slices.Sort(ids)
	view.Leases, err = v.readLeases(ids, listedLeaseKeys)
	if err != nil {
		return err
	}
	if len(ids) > len(view.Leases) {
		view.Next = strconv.FormatInt(ids[len(view.Leases)], 16)
	}
	return render(v, http.StatusOK, "leases", view)
}

// jumpToLease redirects to the lease whose ID the user has typed. The ID may be hexadecimal, or decimal as in logs and
// in the output of -w json. An ID such as 1000 is valid in both forms. It is taken as hexadecimal, unless only the
// decimal lease is alive. If both leases are alive, the page also links to the decimal one.
func (v *visit) jumpToLease() error {
	text := strings.TrimSpace(v.Here.Get("id"))
	id, invalid := parseLease(text)
	decimal, err := strconv.ParseInt(text, 10, 64)
	switch {
	case invalid != nil && err != nil:
		return badInput(fmt.Sprintf("A lease's ID is a hexadecimal or decimal number, which %q is not.", text))
	case invalid != nil:
		id = decimal
	case err == nil:
		leases, err := v.readLeases([]int64{id, decimal}, 0)
		if err != nil {
			return err
		}
		switch {
		case leases[1].Ended() || id == decimal:
		case leases[0].Ended():
			id = decimal
		default:
			v.redirect(leaseLink(id).With("decimal", strconv.FormatInt(decimal, 10)))
			return nil
		}
	}
	v.redirect(leaseLink(id))
	return nil
}

func (v *visit) lease() error {
	id, err := parseLease(v.Here.Get("id"))
	if err != nil || v.Here.Get("typed") != "" {
		return v.jumpToLease()
	}
	v.Title = fmt.Sprintf("Lease %x", id)
	view, err := v.readLease(id, pageEntries)
	if err != nil {
		return err
	}
	view.Decimal, _ = strconv.ParseInt(v.Here.Get("decimal"), 10, 64) // if invalid, the page omits the second lease
	// The API returns all keys of a lease at once, so the page is polled only if it shows all of them. For a lease with
	// more keys, only the remaining time is refreshed.
	v.Polls = !view.Ended() && view.Note == "" && view.Further == 0 && v.Here.Get("from") == ""
	return render(v, http.StatusOK, "lease", view)
}

// remaining returns the remaining times of the leases in the "id" parameters. The browser uses it to refresh those
// times on a page, without listing the leases or their keys again.
func (v *visit) remaining() error {
	var ids []int64
	for _, text := range v.Here.query["id"] {
		id, err := parseLease(text)
		if err != nil {
			return err
		}
		ids = append(ids, id)
	}
	leases, err := v.readLeases(ids, 0)
	if err != nil {
		return err
	}
	return render(v, http.StatusOK, "remaining times", leases)
}

type lockView struct {
	Prefix string
	// Queue lists the lock's holder, followed by the first waiters. Further is the number of waiters that are not listed.
	Queue   []row
	Further int64
}

// lock shows the keys under a prefix as the queue of a lock or an election. They are sorted by create revision, so the
// first key is the holder.
func (v *visit) lock() error {
	q := v.query()
	v.locate(q.Prefix)
	all, err := v.get(q.Prefix, clientv3.WithPrefix(), clientv3.WithRev(v.Revision), clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	if all.Count > contendersMax {
		return refusal("This prefix has " + countOf(all.Count, "key") + ", which is too many to sort into a queue.")
	}
	queue, err := v.get(q.Prefix, clientv3.WithPrefix(), clientv3.WithRev(v.Revision), clientv3.WithLimit(pageEntries),
		clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return err
	}
	view := lockView{Prefix: q.Prefix, Further: queue.Count - int64(len(queue.Kvs))}
	for _, pair := range queue.Kvs {
		view.Queue = append(view.Queue, v.keyRow(q, pair))
	}
	if view.Further == 0 {
		v.follow(v.Here, queue.Header.Revision)
	} else { // watch events would not show which unlisted waiter moves into the list, so poll
		v.Polls = v.Revision == 0
	}
	return render(v, http.StatusOK, "lock", view)
}
