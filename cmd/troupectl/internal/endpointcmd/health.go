package endpointcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

type healthResponse struct {
	Endpoint string `json:"endpoint"`
	Healthy  bool   `json:"health"`
	Took     string `json:"took"`
	Error    string `json:"error,omitempty"`
}

func (s *survey) health(ctx context.Context, _ []string) error {
	e := s.env
	endpoints, err := s.endpoints(ctx)
	if err != nil {
		return err
	}
	checks := make([]healthResponse, len(endpoints))
	cli.Each(endpoints, func(i int, endpoint string) {
		took, err := s.check(ctx, endpoint)
		checks[i] = healthResponse{Endpoint: endpoint, Healthy: err == nil, Took: took}
		if err != nil {
			checks[i].Error = strings.TrimPrefix(err.Error(), endpoint+": ")
		}
	})
	var responses []endpointResponse
	var healthy, unhealthy strings.Builder
	for _, c := range checks {
		responses = append(responses, c)
		if c.Healthy {
			fmt.Fprintf(&healthy, "%s is healthy: successfully committed proposal: took = %s\n", e.Data(c.Endpoint), c.Took)
		} else {
			fmt.Fprintf(&unhealthy, "%s is unhealthy: %s\n  ", c.Endpoint, c.Error)
		}
	}
	if e.Plain() && !e.Tabular() {
		_, err = io.WriteString(e.Out, healthy.String())
	} else {
		err = show(e, []string{"ENDPOINT", "HEALTH", "TOOK", "ERROR"}, responses)
	}
	if unhealthy.Len() > 0 {
		// Scripts such as Kubespray's look for "Error: unhealthy cluster".
		return errors.New("unhealthy cluster\n  " + unhealthy.String() + `"troupectl doctor" examines the cluster`)
	}
	return err
}

// check makes a linearizable read at endpoint, and then checks that no alarm is raised. A denied read counts as
// success, so the check also works for a user who may not read the key "health".
func (s *survey) check(ctx context.Context, endpoint string) (took string, _ error) {
	client, err := s.connect(ctx, endpoint)
	if err != nil {
		return "", err
	}
	defer client.Close()
	ctx, cancel := s.env.Timeout(ctx)
	defer cancel()
	began := time.Now()
	_, err = client.Get(cli.ExpectDenial(ctx), "health")
	took = time.Since(began).String()
	if err == nil || errors.Is(err, rpctypes.ErrPermissionDenied) {
		err = checkAlarms(ctx, client)
	}
	if cli.Unavailable(err) {
		err = s.env.Probe(ctx, endpoint)
	}
	return took, err
}

func checkAlarms(ctx context.Context, client *clientv3.Client) error {
	r, err := client.AlarmList(ctx)
	if err != nil || len(r.Alarms) == 0 {
		return err
	}
	var text strings.Builder
	text.WriteString("Active Alarm(s): ")
	for _, alarm := range r.Alarms {
		text.WriteString(alarm.Alarm.String() + " ")
	}
	return errors.New(text.String())
}

func (a healthResponse) row() []string {
	return []string{a.Endpoint, fmt.Sprint(a.Healthy), a.Took, a.Error}
}

func (a healthResponse) fields(f cli.Fields) {
	f.Quoted("Endpoint", a.Endpoint)
	f.Bool("Health", a.Healthy)
	f.Word("Took", a.Took)
	f.Word("Error", a.Error)
}
