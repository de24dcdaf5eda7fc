package address

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"ftagent/internal/base/text"
	"ftagent/internal/host/program"
)

// This file explains why a hook cannot be started. The kernel's own errors mislead, because "no such file or directory" may be
// about the target of a link or about a script's interpreter.

// checkFile returns an error, with its remedy, if the file of a hook must not or cannot be run.
func checkFile(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s is a link to a file that does not exist; correct the link", path)
	case err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 == 0: // Only root needs access, and the hook may contain a token.
		return fmt.Errorf("it is not executable; run chmod u+x %s", text.Shell(path))
	}
	err = program.Check(path)
	if unsafe, isUnsafe := errors.AsType[*program.UnsafeError](err); isUnsafe {
		return errors.New(unsafe.Problem)
	}
	return err
}

// explainStart returns the reason why the kernel has refused to execute a hook, or else the error cause.
func explainStart(path string, cause error) error {
	if errors.Is(cause, syscall.ENOEXEC) {
		return errors.New("its first line names no interpreter; add a line such as #!/bin/sh")
	}
	file, err := os.Open(path)
	if err != nil {
		return cause
	}
	defer func() { _ = file.Close() }()               // read-only
	first, _ := bufio.NewReader(file).ReadSlice('\n') // A longer line is cut off.
	interpreter, isScript := strings.CutPrefix(string(first), "#!")
	switch {
	case !isScript || !errors.Is(cause, fs.ErrNotExist):
		return cause
	case strings.HasSuffix(interpreter, "\r\n"):
		return fmt.Errorf(`it has Windows line ends; run sed -i 's/\r$//' %s`, text.Shell(path))
	}
	return fmt.Errorf("its interpreter %q does not exist; install it, or correct the first line", program.PrintableLine(interpreter))
}
