package fusee_test

import (
	"log/slog"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestTheHostsWarningsReachBothHostLogAndLogger(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	hostLog := &logBuffer{}
	config.HostLog = hostLog

	returns(t, start(t, open(t, lenient(config)), leavesATask), "done")

	logs(t, log, "code=unfinished-tasks")
	if line := regexp.MustCompile(`(?m)^[-\d]+ [:\d]+,\d{3} WARNING fusee: .*\[unfinished-tasks\]$`); !line.MatchString(hostLog.String()) {
		t.Errorf("HostLog has %q", hostLog)
	}
}

func TestStandardErrorGetsEachWarningOfTheHostOnce(t *testing.T) {
	t.Parallel()
	if options := os.Getenv("TEST_LOG_OPTIONS"); options != "" { // This is the program whose output counts.
		config := newConfig()
		config.HostLog, config.Logger = nil, nil
		switch options {
		case "HostLog":
			config.HostLog = os.Stderr
		case "Logger":
			config.Logger = slog.New(slog.DiscardHandler)
		}
		returns(t, start(t, open(t, lenient(config)), leavesATask), "done")
		return
	}
	for _, options := range []string{"neither", "HostLog", "Logger"} {
		program := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		program.Env = append(os.Environ(), "TEST_LOG_OPTIONS="+options)
		if text := output(t, program); strings.Count(text, "[unfinished-tasks]") != 1 {
			t.Errorf("with %s, the program has written %q", options, text)
		}
	}
}
