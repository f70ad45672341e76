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

// MemberVariable is set for the members. They are meant to begin empty once their data is deleted.
const MemberVariable = "IN_TROUPE_DEV"

const (
	probeTimeout = time.Second
	logTailBytes = 4096
	// reportPause is how long a member may take to start before its reason is printed, and separates two such lines.
	reportPause    = 5 * time.Second
	reasonBytesMax = 4096
)

// member is one member and its current process. Only the goroutine of Run uses it.
type member struct {
	name, clientURL, peerURL, logPath string
	flags                             []string

	cmd   *exec.Cmd // nil while the member is down
	ready bool      // the current process has served a linearizable read
	// waitsFor is the last reason that the process has given for not being ready, and reported the last one printed.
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

// serves reports whether the member can serve a linearizable read. Unlike /health, this check ignores alarms: a
// cluster has to start for its alarm to be cleared. It notes the reason of a refusal.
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

// reportWait prints what a member waits for that is slow to start, unless that has been printed already.
func (m *member) reportWait(out io.Writer) {
	if m.waitsFor == m.reported || time.Now().Before(m.reportAt) {
		return
	}
	fmt.Fprintf(out, "%s is not ready: %s\n", m.name, m.waitsFor)
	m.reported = m.waitsFor
	m.reportAt = time.Now().Add(reportPause)
}

// lastLogLine returns the line in which a failed member says why, or the reason that it cannot be read.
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
