//go:build long

package soak

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/campaign/storm"
	"troupe/integration/clustertest"
)

const (
	// churnPrefix has the keys that are never used again. The mirror copies it.
	churnPrefix = "/churn/"
	// guestPrefix begins the names of users and roles that last for one round.
	guestPrefix = "guest-"
	turnPause   = time.Second
	turnTimeout = 15 * time.Second
	laneCount   = 7
)

// lane is a list of clients that take turns, with a pause after each. So a fast machine gets no heavier load.
type lane struct {
	pause   time.Duration
	clients []string
}

// lanes run at once. A name is one of rig.act, or else one of the storm.
var lanes = [laneCount]lane{
	// A list that overlaps a write can leave the replaced value in the cache, which keeps it until it needs the space.
	// That would look like a leak for days, so these share a lane.
	{turnPause, []string{"writer", "reader", "vanishing client", "writer", "lease holder"}},
	{turnPause, []string{"fast watcher", "slow watcher", "restless watcher", "JSON watch", "rude connection"}},
	{turnPause, []string{"new keys", "new keys", "new keys", "guest"}},
	{turnPause, []string{"contender"}},
	{turnPause, []string{"contender", "stalled watch"}},
	{3 * turnPause, []string{"console", "pages", "snapshot reader", "defragment"}},
	{20 * turnPause, []string{"crowded stream"}},
}

// mustSucceed are the successes without which a run proves little.
var mustSucceed = []string{
	"put", "txn", "range", "vanished", "grant", "renewal", "watch cancelled", "JSON watch", "new keys", "guest",
	"campaign", "stalled watch", "console", "pages", "snapshot", "defragment", "crowded watches",
}

// startClients runs the lanes until stop is called, which cuts off the clients in whatever they do.
func (r *rig) startClients(ctx context.Context, seeds *rand.Rand, slowdown int) (tally *storm.Tally, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	tally = storm.NewTally(ctx)
	var running sync.WaitGroup
	for i, l := range lanes {
		own := rand.New(rand.NewPCG(seeds.Uint64(), 0))
		running.Go(func() {
			for ctx.Err() == nil {
				// No lane's length is a multiple of three, so each client visits each member.
				name := l.clients[r.turns[i]%len(l.clients)]
				m := r.cluster.Members[r.turns[i]%len(r.cluster.Members)]
				r.turns[i]++
				tally.Note(name, r.act(ctx, name, m, tally, own.Uint64()))
				storm.Pause(ctx, l.pause*time.Duration(slowdown))
			}
		})
	}
	return tally, func() {
		cancel()
		running.Wait()
	}
}

func (r *rig) act(ctx context.Context, name string, m *clustertest.Member, tally *storm.Tally, seed uint64) error {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	switch name {
	case "new keys":
		return churnKeys(ctx, m.API, seed)
	case "guest":
		return visitAsGuest(ctx, m.API, seed)
	case "stalled watch":
		return stallWatch(ctx, m)
	case "JSON watch":
		return r.watchWithJSON(ctx, m)
	case "console":
		return r.browse(ctx)
	case "pages":
		return readPages(ctx, m)
	case "defragment":
		_, err := r.cluster.Members[1+seed%2].API.Defragment(ctx, &pb.DefragmentRequest{})
		return err
	}
	return storm.Act(ctx, name, m.Server, tally, seed)
}

// churnKeys watches, writes, reads and deletes a prefix that has never existed, on a connection that lasts.
func churnKeys(ctx context.Context, api clustertest.API, seed uint64) error {
	prefix := fmt.Sprintf("%s%x/", churnPrefix, seed)
	end := []byte(clientv3.GetPrefixRangeEnd(prefix))
	if err := openWatch(ctx, api, prefix); err != nil {
		return err
	}
	_, errPut := api.Txn(ctx, putAll(prefix, 20))
	_, errRead := api.Range(ctx, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: end})
	_, errDelete := api.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte(prefix), RangeEnd: end})
	return errors.Join(errPut, errRead, errDelete)
}

// putAll returns a transaction that puts so many keys below a prefix.
func putAll(prefix string, keys int) *pb.TxnRequest {
	txn := &pb.TxnRequest{}
	for i := range keys {
		put := &pb.PutRequest{Key: fmt.Append(nil, prefix, i), Value: []byte("value")}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	return txn
}

// openWatch creates a watch that nobody reads, and that ends with the context.
func openWatch(ctx context.Context, client pb.WatchClient, prefix string) error {
	stream, err := client.Watch(ctx)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix))}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	if err := stream.Send(request); err != nil {
		return err
	}
	created, err := stream.Recv()
	if created.GetCanceled() {
		return errors.New(created.CancelReason)
	}
	return err
}

func stallWatch(ctx context.Context, m *clustertest.Member) error {
	conn, err := m.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	err = openWatch(ctx, pb.NewWatchClient(conn), "storm/")
	<-ctx.Done()
	return err
}

// visitAsGuest creates a user with a role, logs in, and makes a call that the role does not permit.
func visitAsGuest(ctx context.Context, api clustertest.API, seed uint64) error {
	name := fmt.Sprint(guestPrefix, seed)
	_, errRole := api.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name})
	_, errUser := api.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: name})
	_, errGrant := api.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name})
	login, errLogin := api.Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: name})
	if err := errors.Join(errRole, errUser, errGrant, errLogin); err != nil {
		return err
	}
	_, err := api.Range(clustertest.WithToken(ctx, login.Token), &pb.RangeRequest{Key: []byte(name + "/key")})
	if errors.Is(err, rpctypes.ErrGRPCPermissionDenied) {
		return nil
	}
	return errors.Join(errors.New("the read was not denied"), err)
}

func deleteGuests(ctx context.Context, api clustertest.API) error {
	users, errUsers := api.UserList(ctx, &pb.AuthUserListRequest{})
	roles, errRoles := api.RoleList(ctx, &pb.AuthRoleListRequest{})
	errs := []error{errUsers, errRoles}
	for _, name := range users.GetUsers() {
		if strings.HasPrefix(name, guestPrefix) {
			_, err := api.UserDelete(ctx, &pb.AuthUserDeleteRequest{Name: name})
			errs = append(errs, err)
		}
	}
	for _, name := range roles.GetRoles() {
		if strings.HasPrefix(name, guestPrefix) {
			_, err := api.RoleDelete(ctx, &pb.AuthRoleDeleteRequest{Role: name})
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// watchWithJSON logs in, and watches until the first event. Its token is left to expire.
func (r *rig) watchWithJSON(ctx context.Context, m *clustertest.Member) error {
	login, err := m.API.Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: clustertest.RootPassword})
	if err != nil {
		return err
	}
	key := base64.StdEncoding.EncodeToString([]byte(churnPrefix))
	body := strings.NewReader(fmt.Sprintf(`{"create_request": {"key": %q, "range_end": "AA=="}}`, key))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, m.URL+"/v3/watch", body)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", login.Token)
	response, err := r.jsonClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewReader(response.Body)
	for line := ""; err == nil && !strings.Contains(line, `"events"`); {
		line, err = lines.ReadString('\n')
	}
	return err
}

func readPages(ctx context.Context, m *clustertest.Member) error {
	for _, path := range []string{"/metrics", "/readyz", "/debug/cluster", "/debug/clients", "/debug/keyspace"} {
		if _, err := storm.Fetch(ctx, m.Server, path); err != nil {
			return err
		}
	}
	return nil
}

// browse opens the console's pages, and waits for a live update.
func (r *rig) browse(ctx context.Context) error {
	status, err := r.cluster.Members[0].API.Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return err
	}
	live := fmt.Sprintf("%slive?page=keys&prefix=%s&next=%d", r.consoleLink, churnPrefix, status.Header.Revision)
	socket, _, err := websocket.Dial(ctx, live, nil)
	if err != nil {
		return err
	}
	defer socket.CloseNow()
	for _, page := range []string{"keys?prefix=" + churnPrefix, "changes?prefix=" + churnPrefix, "leases", "members"} {
		if err := r.openPage(ctx, page); err != nil {
			return err
		}
	}
	_, _, err = socket.Reader(ctx)
	return err
}

func (r *rig) openPage(ctx context.Context, page string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.consoleLink+page, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", page, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
