package dev

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"
)

const (
	probeTimeout = time.Second
	logTailBytes = 4096
)

// member is one member and its current process. Only the goroutine of Run uses it.
type member struct {
	name, clientURL, peerURL, logPath string
	flags                             []string

	cmd   *exec.Cmd // nil while the member is down
	ready bool      // the current process has served a linearizable read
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
	cmd.Env = append([]string{}, environ...) // nil would inherit every variable
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, memberAttributes()
	// cmd keeps the pipe open until Wait returns; see ExitWithSupervisor.
	if _, err := cmd.StdinPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	m.cmd, m.ready = cmd, false
	go func() {
		_ = cmd.Wait() // the outcome is in cmd.ProcessState
		exited <- m
	}()
	return nil
}

// serves reports whether the member can serve a linearizable read. Unlike /health, this check ignores alarms: a
// cluster has to start for its alarm to be cleared.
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
	return response.StatusCode == http.StatusOK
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
