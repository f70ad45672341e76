package dev

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"
)

// MemberVariable is an environment variable that is set for the members of `troupe dev`. Such members are meant to
// bootstrap an empty cluster once their data is deleted, so they do not report that as a risk in their metrics.
const MemberVariable = "IN_TROUPE_DEV"

const (
	probeTimeout = time.Second
	logTailBytes = 4096
	// reportPause is how long a member may take to start before the supervisor prints why it is not ready. It is also the
	// least time between two such lines.
	reportPause    = 5 * time.Second
	reasonBytesMax = 4096
)

// member is one member and its current process. Only the goroutine of Run uses it.
type member struct {
	name, clientURL, peerURL, logPath string
	flags                             []string

	cmd   *exec.Cmd // nil while the member is down
	ready bool      // true once the current process has served a linearizable read
	// waitsFor is the last reason that the process has given for not being ready. reported is the last reason that was
	// printed.
	waitsFor, reported string
	reportAt           time.Time
}

// start launches the process and sends the member to exited when the process ends.
func (m *member) start(environ []string, exited chan<- *member) error {
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(m.logPath, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(executable, append([]string{MemberCommand}, m.flags...)...)
	cmd.Env = append([]string{MemberVariable + "=1"}, environ...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, memberAttributes()
	// cmd keeps the pipe open until Wait returns; see ExitWithSupervisor.
	if _, err := cmd.StdinPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	m.cmd, m.ready = cmd, false
	m.waitsFor = ""
	m.reported = ""
	m.reportAt = time.Now().Add(reportPause)
	go func() {
		_ = cmd.Wait() // the outcome is in cmd.ProcessState
		exited <- m
	}()
	return nil
}

// serves reports whether the member can serve a linearizable read. If the member responds that it cannot, serves stores
// the reason in m.waitsFor. Unlike /health, this check ignores alarms, because a cluster has to start before its alarm
// can be cleared.
func (m *member) serves(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.clientURL+"/readyz/linearizable_read", nil)
	if err != nil {
		return false
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return true
	}
	if reason, err := io.ReadAll(io.LimitReader(response.Body, reasonBytesMax)); err == nil {
		text := strings.TrimPrefix(string(reason), "[-]linearizable_read failed: ")
		m.waitsFor = strings.Join(strings.Fields(text), " ")
	}
	return false
}

// reportWait prints why a slowly starting member is not ready, unless the same reason has just been printed.
func (m *member) reportWait(out io.Writer) {
	if m.waitsFor == m.reported || time.Now().Before(m.reportAt) {
		return
	}
	fmt.Fprintf(out, "%s is not ready: %s\n", m.name, m.waitsFor)
	m.reported = m.waitsFor
	m.reportAt = time.Now().Add(reportPause)
}

// lastLogLine returns the last line of the member's log, which has the error of a failed member. If the log cannot be
// read, it returns the text of that error.
func (m *member) lastLogLine() string {
	log, err := os.Open(m.logPath)
	if err != nil {
		return err.Error()
	}
	defer log.Close()
	_, _ = log.Seek(-logTailBytes, io.SeekEnd) // fails on a shorter file, which is then read from its start
	tail, err := io.ReadAll(io.LimitReader(log, logTailBytes))
	if err != nil {
		return err.Error()
	}
	text := strings.TrimSpace(string(tail))
	return text[strings.LastIndexByte(text, '\n')+1:]
}
