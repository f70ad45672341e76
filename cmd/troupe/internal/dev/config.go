// Package dev runs a cluster on one machine for development. Each member is a child process of this program's own
// executable and listens on loopback, so it can be killed or paused like a real one.
package dev

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// MembersMax is the size of the largest cluster.
const MembersMax = 9

// Config describes a cluster.
type Config struct {
	Members int
	// BasePort is the first member's client port. Each member takes two consecutive ports: client, then peer.
	BasePort int
	// DataDir holds a data directory and a log file for each member.
	DataDir string
	// Restore is the path of a backup or of a stopped member's data directory to start from, or empty.
	Restore string
	// NoAuth turns authentication off in the restored data.
	NoAuth bool
	// MemberFlags are passed to every member.
	MemberFlags []string
}

// Validate checks the values without touching the disk or the network.
func (c Config) Validate() error {
	if c.Members < 1 || c.Members > MembersMax {
		return fmt.Errorf("--members=%d: must be from 1 to %d", c.Members, MembersMax)
	}
	if highest := math.MaxUint16 - 2*c.Members + 1; c.BasePort < 1 || c.BasePort > highest {
		return fmt.Errorf("--base-port=%d: must be from 1 to %d, as each member takes two ports", c.BasePort, highest)
	}
	if c.DataDir == "" {
		return errors.New("--data-dir must not be empty")
	}
	if c.NoAuth && c.Restore == "" {
		return errors.New("--no-auth needs --restore; a copy that was restored with it stays without authentication")
	}
	return nil
}

func memberName(i int) string { return fmt.Sprintf("m%d", i+1) }

func (c Config) address(offset int) string { return fmt.Sprintf("127.0.0.1:%d", c.BasePort+offset) }
func (c Config) clientURL(i int) string    { return "http://" + c.address(2*i) }
func (c Config) peerURL(i int) string      { return "http://" + c.address(2*i+1) }

func (c Config) initialCluster() string {
	peers := make([]string, c.Members)
	for j := range peers {
		peers[j] = memberName(j) + "=" + c.peerURL(j)
	}
	return strings.Join(peers, ",")
}

// Flags returns the command line of member i, counted from 0.
func (c Config) Flags(i int) []string {
	return slices.Concat([]string{
		"--name=" + memberName(i), "--data-dir=" + filepath.Join(c.DataDir, memberName(i)),
		"--listen-client-urls=" + c.clientURL(i), "--advertise-client-urls=" + c.clientURL(i),
		"--listen-peer-urls=" + c.peerURL(i), "--initial-advertise-peer-urls=" + c.peerURL(i),
		"--initial-cluster=" + c.initialCluster(),
	}, c.MemberFlags)
}

// checkPorts returns an error if one of the cluster's ports is in use. It runs before any member starts, because the
// members would send their requests to whatever program listens there.
func (c Config) checkPorts() error {
	for offset := range 2 * c.Members {
		listener, err := net.Listen("tcp", c.address(offset))
		if err != nil {
			return fmt.Errorf("the cluster needs ports %d to %d: %w; free the port or choose another --base-port",
				c.BasePort, c.BasePort+2*c.Members-1, err)
		}
		listener.Close()
	}
	return nil
}

// layout holds the settings that cannot change between two runs on the same data, because the members store each
// other's peer URLs.
type layout struct {
	Members  int `json:"members"`
	BasePort int `json:"base-port"`
}

// prepareDataDir records the layout in a new data directory, or checks that an existing directory has the same layout.
func (c Config) prepareDataDir() error {
	path, want := filepath.Join(c.DataDir, "cluster.json"), layout{c.Members, c.BasePort}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return want.create(path)
	}
	if err != nil {
		return err
	}
	var have layout
	if err := json.Unmarshal(text, &have); err != nil {
		return fmt.Errorf("%s is damaged: %w", path, err)
	}
	if have != want {
		return fmt.Errorf("it was created with --members=%d --base-port=%d; use those values or another directory, "+
			"or delete it to start empty", have.Members, have.BasePort)
	}
	return nil
}

func (l layout) create(path string) error {
	dir := filepath.Dir(path)
	if _, err := os.Stat(filepath.Join(dir, "member")); err == nil {
		return errors.New("it is the data directory of a single member; choose another directory")
	}
	text, _ := json.Marshal(l) // two numbers always encode
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o600)
}
