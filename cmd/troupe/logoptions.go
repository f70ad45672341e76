package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"gopkg.in/natefinch/lumberjack.v2"
)

// The words of --log-outputs that are no file paths.
const (
	outputDefault = "default"
	outputStderr  = "stderr"
	outputStdout  = "stdout"
	outputJournal = "systemd/journal"
)

const formatConsole = "console"

const logRotationDefault = `{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}`

// logOptions are the flags of the log.
type logOptions struct {
	logger   string
	outputs  string
	level    string
	format   string
	rotate   bool
	rotation string
}

func defaultLogOptions() logOptions {
	return logOptions{
		logger: "zap", outputs: outputDefault, level: "info", format: "json", rotation: logRotationDefault,
	}
}

var logLevels = []string{"debug", "info", "warn", "error", "panic", "fatal"}

// plainLevel is a level as logLevels has it. etcd takes any case, two further words, and nothing for info.
func plainLevel(word string) string {
	switch word = strings.ToLower(word); word {
	case "":
		return "info"
	case "warning":
		return "warn"
	case "dpanic":
		return "panic"
	}
	return word
}

// validate says what is wrong, in etcd's words where it has any.
func (l *logOptions) validate() error {
	switch {
	case l.logger == "capnslog":
		return errors.New("--logger=capnslog is removed in v3.5: use zap")
	case l.logger != "zap":
		return fmt.Errorf("unknown logger option %q: --logger is zap", l.logger)
	case l.format != "" && l.format != "json" && l.format != formatConsole:
		return fmt.Errorf("unknown log format: %s, supported values json, console", l.format)
	case !slices.Contains(logLevels, plainLevel(l.level)):
		return fmt.Errorf("unrecognized level: %q: --log-level is one of %s", l.level, strings.Join(logLevels, ", "))
	}
	targets, files := l.targets()
	for _, target := range targets {
		switch {
		case target == "":
			return errors.New("--log-outputs has an empty name: give default, stderr, stdout, systemd/journal or file paths")
		case target == outputDefault && len(targets) > 1:
			return errors.New(`multi logoutput for "default" is not supported yet: name stderr instead`)
		}
	}
	if !l.rotate {
		return nil
	}
	if len(files) != 1 {
		return fmt.Errorf("--log-outputs requires a single file path when --log-rotate-config-json is defined "+
			"(--log-outputs=%s has %d)", l.outputs, len(files))
	}
	_, err := l.rotationOf(files[0])
	return err
}

// targets are the names in --log-outputs, each once, and those of them that are files.
func (l *logOptions) targets() (targets, files []string) {
	for target := range strings.SplitSeq(l.outputs, ",") {
		target = strings.TrimSpace(target)
		if u, err := url.Parse(target); err == nil && u.Scheme == "file" && u.Path != "" {
			target = u.Path
		}
		if slices.Contains(targets, target) {
			continue
		}
		targets = append(targets, target)
		switch target {
		case outputDefault, outputStderr, outputStdout, outputJournal, "":
		default:
			files = append(files, target)
		}
	}
	return targets, files
}

// rotationOf reads --log-rotation-config-json for a file.
func (l *logOptions) rotationOf(path string) (*lumberjack.Logger, error) {
	if err := json.Unmarshal([]byte(l.rotation), new(map[string]json.RawMessage)); err != nil {
		return nil, fmt.Errorf("improperly formatted log rotation config: %w: --log-rotation-config-json is like %s",
			err, logRotationDefault)
	}
	r := &lumberjack.Logger{}
	if err := json.Unmarshal([]byte(l.rotation), r); err != nil {
		return nil, fmt.Errorf("invalid log rotation config: %w", err)
	}
	r.Filename, r.MaxSize = path, max(r.MaxSize, 0)
	return r, nil
}

// warnOfRotation names the parts of --log-rotation-config-json that have no effect.
func (l *logOptions) warnOfRotation(o *options) {
	var values map[string]json.RawMessage
	if !l.rotate || json.Unmarshal([]byte(l.rotation), &values) != nil {
		return
	}
	known := []string{"compress", "localtime", "maxage", "maxbackups", "maxsize"}
	for _, key := range sortedKeys(values) {
		if !slices.Contains(known, strings.ToLower(key)) {
			o.warn("--log-rotation-config-json: the unknown key %q is ignored%s", key, didYouMeanOneOf(key, known))
		} else if values[key][0] == '-' {
			o.warn("--log-rotation-config-json: %s is negative: using the default", key)
		}
	}
}
