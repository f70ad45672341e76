//go:build long

package parity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/integration/testpki"
)

// A crowd is a process of its own. In the run's process its goroutines would delay the packets between members.

const (
	crowdVariable = "TROUPE_PARITY_CROWD"
	// crowdTimeout is how long each client of a crowd waits for its turn.
	crowdTimeout = 40 * time.Second
)

// crowd is what that process is told.
type crowd struct {
	// Kind is a key of crowdPlans. Without it, Clients clients of clientv3 start at once.
	Kind    string
	Clients int
	// Descriptors is the limit of the first URL's member, or 0.
	Descriptors int
	URLs        []string
	Files       testpki.Files
	LoggedIn    bool
}

// sendCrowd adds what a crowd measures to the result.
func (c *clients) sendCrowd(kind string) {
	order := crowd{Kind: kind, Clients: c.crowd, Descriptors: c.endpoints[0].descriptors,
		Files: c.clientFiles, LoggedIn: c.loggedIn}
	for _, m := range c.endpoints {
		order.URLs = append(order.URLs, m.url)
	}
	text, _ := json.Marshal(order) // these types always encode
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), crowdVariable+"="+string(text))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	var result Result
	if err := errors.Join(err, json.Unmarshal(out, &result)); err != nil {
		fmt.Fprintln(os.Stderr, "the crowd:", err)
		os.Exit(1) // that says nothing about the server
	}
	c.merge(result)
}

// crowdChild plays a crowd, and prints its Result.
func crowdChild(text string) error {
	var order crowd
	if err := json.Unmarshal([]byte(text), &order); err != nil {
		return err
	}
	config, err := loadTLS(order.Files)
	if err != nil {
		return err
	}
	measured := newTally()
	if order.Kind == "" {
		startAtOnce(order, config, measured)
	} else {
		err = playCrowd(order, config, measured)
	}
	return errors.Join(err, json.NewEncoder(os.Stdout).Encode(measured.result()))
}

func startAtOnce(order crowd, config *tls.Config, measured *tally) {
	c := &cluster{tls: config, loggedIn: order.LoggedIn, history: newHistory()}
	for _, url := range order.URLs {
		c.members = append(c.members, &member{url: url})
	}
	ctx, cancel := context.WithTimeout(context.Background(), crowdTimeout)
	defer cancel()
	var all sync.WaitGroup
	for range order.Clients {
		all.Go(func() { measured.count(FailedClients, c.once(ctx, arrive, c.members...)) })
	}
	all.Wait()
}

func loadTLS(files testpki.Files) (*tls.Config, error) {
	if files == (testpki.Files{}) {
		return nil, nil
	}
	pair, pairErr := tls.LoadX509KeyPair(files.Cert, files.Key)
	trusted, err := os.ReadFile(files.CA)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(trusted)
	return config, errors.Join(pairErr, err)
}

// arrive is what each client does once it has connected and logged in.
func arrive(ctx context.Context, client *clientv3.Client) error {
	if err := read(ctx, client); err != nil {
		return err
	}
	_, err := openWatch(ctx, client, "probe")
	return err
}
