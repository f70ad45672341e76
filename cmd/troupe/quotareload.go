package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/rs/zerolog"

	"troupe/storeactor"
)

// quotaReloader reloads the prefix quotas from the configuration file on SIGHUP.
//
// logrotate also sends SIGHUP, at night when nobody is watching, and the file may be half edited then. So the quotas
// change only if the next start would accept the whole file.
//
// A file may lack the key quota-prefix-bytes by accident, because the file is empty or the key is misspelled. A start
// only warns of these mistakes. So a file without the key removes all quotas only if it causes no warning that this
// process did not have at its start.
type quotaReloader struct {
	log zerolog.Logger
	// started are the options with which this process was started.
	started *options

	mu      sync.Mutex
	current []storeactor.PrefixQuota
	// set passes new quotas to the store. It is nil until the store runs.
	set func([]storeactor.PrefixQuota) error
}

func newQuotaReloader(o *options, log zerolog.Logger) *quotaReloader {
	return &quotaReloader{log: log, started: o, current: o.node.PrefixQuotas}
}

// attach is node.Seams.StoreStarted. If a SIGHUP has changed the quotas before the store ran, attach passes them on.
func (r *quotaReloader) attach(set func([]storeactor.PrefixQuota) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.set = set
	if !slices.Equal(r.current, r.started.node.PrefixQuotas) {
		_ = set(r.current) // set fails only if the store has stopped
	}
}

func (r *quotaReloader) reload() {
	if r.started.configFile == "" {
		return
	}
	next, err := r.read()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil && slices.Equal(next.node.PrefixQuotas, r.current) {
		return
	}
	if err == nil {
		err = checkQuotaRemoval(next)
	}
	if err == nil && r.set != nil {
		err = r.set(next.node.PrefixQuotas)
	}
	if err != nil {
		r.log.Warn().Err(err).Msg("failed to reload the prefix quotas; keeping the previous ones")
		return
	}
	r.current = next.node.PrefixQuotas
	r.log.Info().Stringer(flagPrefixQuotas, prefixQuotasValue{next}).Msg("reloaded the prefix quotas")
}

// read parses the configuration file as a start would. It keeps and logs only the warnings that this process did not
// already have at its start.
func (r *quotaReloader) read() (*options, error) {
	path := r.started.configFile
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe could block for ever
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	next, err := parse([]string{"--" + flagConfigFile, path}, nil)
	next.warnings = slices.DeleteFunc(next.warnings, func(w string) bool { return slices.Contains(r.started.warnings, w) })
	for _, warning := range next.warnings {
		r.log.Warn().Msg(warning)
	}
	return next, err
}

func checkQuotaRemoval(next *options) error {
	if next.set[flagPrefixQuotas] || len(next.warnings) == 0 {
		return nil
	}
	return errors.New("the file has no " + flagPrefixQuotas + ", perhaps by mistake: " +
		strings.Join(next.warnings, "; ") + ". To end all quotas, write " + flagPrefixQuotas + ": []")
}
