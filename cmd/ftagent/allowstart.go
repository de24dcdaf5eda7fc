package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/host/consent"
)

// allowancePrefix, followed by a guest's name, is the file that makes libvirt's hook allow one start of that guest. It must match
// packaging/libvirt/ftagent-hook. Its directory is fixed, because the command must work with a broken configuration.
const allowancePrefix = "/run/ftagent-allow-start-"

func allowStartCommand(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "allow-start GUEST", Short: "Let virsh start a protected guest once without the agent's consent", Args: usageArgs(cobra.ExactArgs(1)),
		Long: "libvirt starts a protected guest only if this host's agent confirms that the guest runs nowhere else.\n" +
			"This command waives that for the guest's next start on this host, if that is within five minutes. Run it as root.\n" +
			"It needs no agent, no leader and no configuration, and it does not start anything.\n" +
			"If another host has taken the guest over, the guest will run twice, and its writes on this host will be lost.",
		RunE: func(_ *cobra.Command, args []string) error {
			return allowStart(os.Getenv("FTAGENT_ROOT"), args[0], stdout)
		},
	}
}

// allowStart creates the file that allows one start of a guest. root is the root directory, which only tests change.
func allowStart(root, guest string, stdout io.Writer) error {
	if guest == "" || strings.ContainsAny(guest, "/\n") {
		return usageError{fmt.Errorf("%q is not the name of a guest", guest)}
	}
	allowance, err := consent.NewAllowance()
	if err != nil {
		return err
	}
	err = os.WriteFile(filepath.Join(root, allowancePrefix+guest), allowance, 0o600)
	if errors.Is(err, os.ErrPermission) {
		return errors.New("only root may allow a start")
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout, "libvirt will start %s once without the agent's consent. If it is running on another host, it will then run twice.\n", guest)
	fmt.Fprintf(stdout, "To start it, run this within five minutes:  %s\n", text.Command("virsh start", guest))
	return nil
}
