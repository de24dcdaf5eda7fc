package fence

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

const (
	// searchPath is where fence agents, and the programs that they call, are installed.
	searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// outputMax limits how many bytes of a fence agent's output are kept.
	outputMax = 64 << 10
	// lineMax limits how many characters of the output are reported.
	lineMax = 300
	// orphanTimeout is how long to wait for the output of child processes that outlive the fence agent.
	orphanTimeout = time.Second
)

var errNoProgram = errors.New("it is not installed on this host; install the package fence-agents")

// answer is the result of running a fence agent.
type answer struct {
	code    int    // the exit code
	message string // the last line of the output, with secrets hidden
}

func (a answer) String() string {
	if a.message == "" {
		return fmt.Sprintf("it failed with exit code %d", a.code)
	}
	return a.message
}

// call runs a fence agent for one action. The agent receives its options on standard input and reports the result in its exit
// code, as documented in FenceAgentAPI.md of the fence-agents project. A non-zero exit code is not an error of call. When the
// agent exits or times out, call kills its whole process group.
func call(ctx context.Context, h ft.HostID, d Device, action string) (answer, error) {
	program, err := Find(d.Agent)
	if err != nil {
		return answer{}, err
	}
	secrets, err := ReadSecrets(d.Secrets)
	if err != nil {
		return answer{}, err
	}
	callCtx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	var output cappedBuffer
	c := exec.CommandContext(callCtx, program)
	c.Stdin = strings.NewReader(agentInput(h, d, action, secrets))
	c.Stdout, c.Stderr = &output, &output
	// The fence agent must not inherit our environment, which contains the variables that systemd has passed to us.
	c.Env = []string{"PATH=" + searchPath, "LC_ALL=C", "HOME=" + os.Getenv("HOME")}
	c.Dir = "/"
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	kill := func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	c.Cancel = kill
	c.WaitDelay = orphanTimeout
	err = c.Run()
	if c.Process != nil {
		_ = kill() // usually no process remains
	}
	result := answer{message: lastMessage(output.text(), secrets)}
	switch exit, isExitError := errors.AsType[*exec.ExitError](err); {
	case ctx.Err() != nil:
		return result, fmt.Errorf("%s: aborted: %w", action, ctx.Err())
	case callCtx.Err() != nil:
		return result, fmt.Errorf("%s: no answer within %v", action, d.Timeout)
	case isExitError && exit.Exited():
		result.code = exit.ExitCode()
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return result, fmt.Errorf("%s: %w", action, err)
	}
	return result, nil
}

// Find returns the path of a fence agent's executable. agent is either a path, or a name to look up in the standard
// directories.
func Find(agent string) (string, error) {
	if strings.Contains(agent, "/") {
		if _, err := exec.LookPath(agent); err != nil {
			return "", fmt.Errorf("%w (%w)", errNoProgram, err)
		}
		return agent, nil
	}
	for _, dir := range filepath.SplitList(searchPath) {
		if p, err := exec.LookPath(filepath.Join(dir, agent)); err == nil {
			return p, nil
		}
	}
	return "", errNoProgram
}

// agentInput returns the text for a fence agent's standard input. If an option appears twice, the agent uses the last value, so
// secrets override options and neither can override the node name or the action.
func agentInput(h ft.HostID, d Device, action string, secrets []string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(d.Options)) {
		fmt.Fprintf(&b, "%s=%s\n", name, d.Options[name])
	}
	for _, s := range secrets {
		fmt.Fprintln(&b, s)
	}
	fmt.Fprintf(&b, "nodename=%s\naction=%s\n", h, action)
	return b.String()
}

// ReadSecrets reads the secret options of a fence device from a file, and returns nil if path is empty. It refuses a file that
// all users can access. The file is read for every call of a fence agent, so that a changed password takes effect immediately.
// Errors never include the file's contents.
func ReadSecrets(path string) ([]string, error) {
	if path == "" {
		return nil, nil
	}
	st, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("its secrets file cannot be read (%w)", err)
	}
	if st.Mode().Perm()&0o007 != 0 {
		return nil, fmt.Errorf("its secrets file %s is accessible to all users; run chmod o= %s", path, text.Shell(path))
	}
	data, err := text.ReadFile(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("its secrets file cannot be read (%w); run chgrp ftagent %s && chmod 640 %s", err, text.Shell(path), text.Shell(path))
	}
	if err != nil {
		return nil, fmt.Errorf("its secrets file cannot be read (%w)", err)
	}
	return ParseSecrets(path, data)
}

// ParseSecrets parses options, one name=value per line. It ignores empty lines and lines that start with #. Errors
// never contain a value.
func ParseSecrets(path string, data []byte) (all []string, err error) {
	n := 0
	for line := range strings.Lines(string(data)) {
		n++
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if name, _, ok := strings.Cut(line, "="); !ok || name == "" || strings.ContainsAny(name, " \t") {
			return nil, fmt.Errorf("its secrets file %s, line %d: expected name=value, such as password=…", path, n)
		}
		all = append(all, line)
	}
	return all, nil
}

// logPrefix matches the timestamp and log level that fence agents print before a message.
var logPrefix = regexp.MustCompile(`^([0-9-]+ [0-9:,]+ +[A-Z]+: *|[A-Z]+:root:)`)

// usageHint is the line that most fence agents print after an error about a missing option.
const usageHint = "Please use '-h' for usage"

// lastMessage returns the last meaningful line of a fence agent's output, shortened and without unprintable characters. It
// masks the values of secrets, because some agents echo an unknown option together with its value.
func lastMessage(output string, secrets []string) string {
	for _, s := range secrets {
		if _, value, _ := strings.Cut(s, "="); value != "" {
			output = strings.ReplaceAll(output, value, "***")
		}
	}
	line := ""
	for l := range strings.Lines(output) {
		l = logPrefix.ReplaceAllString(strings.TrimSpace(l), "")
		if l != "" && l != usageHint {
			line = l
		}
	}
	line = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, line)
	if r := []rune(line); len(r) > lineMax {
		line = string(r[:lineMax]) + "…"
	}
	return line
}

// cappedBuffer is a writer that keeps the first outputMax bytes and discards the rest.
type cappedBuffer struct {
	buffer    bytes.Buffer
	truncated bool
}

func (c *cappedBuffer) Write(p []byte) (int, error) {
	space := outputMax - c.buffer.Len()
	c.truncated = c.truncated || len(p) > space
	c.buffer.Write(p[:min(len(p), space)])
	return len(p), nil
}

// text returns the output that was kept. If the output was truncated, text drops the incomplete last line, because a partial
// secret in that line could not be recognised and masked.
func (c *cappedBuffer) text() string {
	s := c.buffer.String()
	if c.truncated {
		s = s[:strings.LastIndexByte(s, '\n')+1]
	}
	return s
}
