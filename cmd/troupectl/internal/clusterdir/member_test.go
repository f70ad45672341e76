package clusterdir

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseMember(t *testing.T) {
	// The advertised URLs, those to listen on, and the further addresses.
	for host, want := range map[string]string{
		"10.0.0.1":            "10.0.0.1:2379 10.0.0.1:2380 10.0.0.1:2379,127.0.0.1:2379 10.0.0.1:2380 []",
		"DB.test.:70":         "db.test:70 db.test:71 0.0.0.0:70 0.0.0.0:71 []",
		"10.0.0.1:7:9,lb,::2": "10.0.0.1:7 10.0.0.1:9 0.0.0.0:7 10.0.0.1:9 [lb ::2]",
		"FD00::1":             "[fd00::1]:2379 [fd00::1]:2380 [fd00::1]:2379,127.0.0.1:2379 [fd00::1]:2380 []",
		"[::1]:7,[::2]":       "[::1]:7 [::1]:8 [::1]:7 [::1]:8 [::2]",
	} {
		m, err := ParseMember("m=" + host)
		client, peer := m.listenURLs()
		got := strings.ReplaceAll(fmt.Sprintln(m.ClientURL(), m.PeerURL(), client, peer, m.Further), "https://", "")
		if err != nil || got != want+"\n" {
			t.Errorf("%s: got %s and %v", host, got, err)
		}
	}
}

func TestWrongMembersAreExplained(t *testing.T) {
	for arguments, want := range map[string]string{
		"host": "such as m1=", "a=h,b=i": "by spaces", "a=https://h:2380": "instead of a URL",
		"=h": "the name", "../a=h": "the name", "root=h": "administrator",
		"a=": "neither", "a=h,": "neither", "a=10.0.0.256": "neither", "a=-oProxy": "neither", "a=[::1": "neither",
		"a=0.0.0.0": "cannot connect", "a=fe80::1%eth0": "cannot connect",
		"a=h:0": "1 to 65535", "a=h:": "1 to 65535", "a=h:65535": "two different", "a=h:7:7": "two different",
		"a=h,i:7": "cannot have a port", "a=h A=i": "two members", "a=h b=h:2380": "share a port",
		"a=h b=localhost": "loopback",
	} {
		members, err := parseAll(arguments)
		if err == nil {
			err = checkMembers(members)
		}
		wantError(t, err, want)
	}
}

func parseAll(arguments string) (members []Member, _ error) {
	for argument := range strings.FieldsSeq(arguments) {
		m, err := ParseMember(argument)
		if err != nil {
			return nil, err
		}
		members = append(members, m)
	}
	return members, nil
}
