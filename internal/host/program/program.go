// Package program runs the executables that an administrator has installed on a host, such as promotion programs and address
// hooks. It refuses a file that other users can change, gives the program a fixed environment, and limits its output.
package program

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"ftagent/internal/base/text"
)

const (
	// searchPath is the PATH of a program.
	searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// outputMax limits how many bytes of a program's output are kept, and lineMax how many characters of one line are reported.
	outputMax = 16 << 10
	lineMax   = 300
	// killGrace is how long a program has to exit after SIGTERM.
	killGrace = 3 * time.Second
)

// Command is a program with its arguments and its environment. The program inherits no variable from the caller.
type Command struct {
	Path string
	Args []string
	Env  []string // variables in the form NAME=value
	Home string   // the value of HOME
}

// Environment returns the given variables together with those that every program gets.
func Environment(variables []string) []string {
	return slices.Concat(variables, []string{"PATH=" + searchPath, "LC_ALL=C.UTF-8"})
}

// Run runs a program on this host, and returns its output. If ctx ends, the program's whole process group is terminated.
func Run(ctx context.Context, program Command) (output string, err error) {
	var out tailBuffer
	c := exec.CommandContext(ctx, program.Path, program.Args...)
	c.Stdout, c.Stderr = &out, &out
	c.Env = append(Environment(program.Env), "HOME="+program.Home)
	c.Dir = "/"
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGTERM) }
	c.WaitDelay = killGrace
	err = c.Run()
	if c.Process != nil && ctx.Err() != nil {
		_ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL) // for processes that ignored SIGTERM
	}
	if errors.Is(err, exec.ErrWaitDelay) { // the program succeeded, but left a process behind that keeps its output open
		err = nil
	}
	return out.buf.String(), err
}

// Check returns an error if a file cannot be run safely. The error is fs.ErrNotExist if the file does not exist.
func Check(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case !info.Mode().IsRegular() || info.Mode().Perm()&0o111 == 0:
		return fmt.Errorf("%s is not executable: run chmod 755 %s", path, text.Shell(path))
	}
	return checkOwnership(path)
}

// tailBuffer is a writer that keeps only the last outputMax bytes, because the last lines say what went wrong.
type tailBuffer struct{ buf bytes.Buffer }

func (c *tailBuffer) Write(p []byte) (int, error) {
	c.buf.Write(p)
	if over := c.buf.Len() - outputMax; over > 0 {
		c.buf.Next(over)
	}
	return len(p), nil
}

// controlSequence matches the sequences that set a terminal's colours or move its cursor.
var controlSequence = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]`)

// PrintableLine turns a text into a single printable line, and cuts it off after lineMax characters.
func PrintableLine(s string) string {
	s = strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case !unicode.IsPrint(r):
			return -1
		}
		return r
	}, controlSequence.ReplaceAllString(s, "")))
	if r := []rune(s); len(r) > lineMax {
		return string(r[:lineMax]) + "…"
	}
	return s
}

// LastLine returns the last non-empty line of a text, with unprintable characters removed.
func LastLine(s string) (last string) {
	for l := range strings.Lines(s) {
		l = PrintableLine(l)
		if l != "" {
			last = l
		}
	}
	return last
}
