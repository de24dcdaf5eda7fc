//go:build lab

package lab

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// A guest with UEFI and a TPM gets encrypted restore points, is attacked by ransomware and rolled back, and is deleted in the end.
//
//test:long
func TestTheDefencesOfAnArchive(t *testing.T) {
	g := newIdleGuest(t, `yes | head -c 64M >$0vda`,
		`<os firmware="efi"><type machine="pc">hvm</type></os><devices><tpm><backend type="emulator" version="2.0"/></tpm>`+idleDisk("vda", "raw", "")+`</devices>`)
	g.restart(`every = "1h"`, `encrypt = true`, "[[guest]]", `pattern = "none"`, `every = "5s"`) // The table shortens the time between reports.
	g.wantAlarm(ft.AlarmPassphrase, true)
	clean, content := pointNow(t, "--keep", "1h"), g.content()
	number, directory := strconv.Itoa(clean.Number), archiveDir+"/"+g.points(realName).UUID

	lab(t, "exec", string(g.host), "sh", "-ec", "head -c 48M /dev/urandom >/run/lab/shared/noise")
	lab(t, "virsh", string(g.host), "qemu-monitor-command", realName, "--hmp", `qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -s /run/lab/shared/noise 0 48M"`)
	attacked := pointNow(t).Number
	g.wantAlarm(ft.AlarmSuspiciousBackup, true)
	t.Log(must(t, "status"), must(t, "points", realName), must(t, "archive", "acknowledge", "far", "--yes"))
	g.wantAlarm(ft.AlarmSuspiciousBackup, false)
	eventually(t, time.Minute, "a hold of a week", func() error {
		if held := g.points(realName).List[clean.Number-1]; held.SuspiciousBytes > 0 || time.Until(held.HeldUntil()) < 167*time.Hour {
			return fmt.Errorf("%+v", held)
		}
		return nil
	})
	t.Log(must(t, "points", realName, "--hold", number, "--keep", "90d", "--reason", "evidence"), must(t, "points", realName, "--check"))
	wantFailure(t, "only the archive can shorten", "points", realName, "--hold", number, "--keep", "1d")

	// Rot changes no modification time, so only the restore can find it.
	image := fmt.Sprintf("%s/%08d-vda.qcow2", directory, attacked)
	g.sh(`cp -p $1 /var/lib/intact; printf rot | dd of=$1 bs=1M seek=20 conv=notrunc; touch -r /var/lib/intact $1`, image)
	wantFailure(t, "choose another restore point", append([]string{"restore"}, inPlace(attacked)...)...)
	if has := g.points(realName).List[attacked-1]; has.Damaged == "" {
		errorf(t, "the restore has not marked %+v", has)
	}
	wantFailure(t, "1 damaged restore point", "points", realName, "--check")
	g.sh(`cp /var/lib/intact $1`, image)
	t.Log(g.ftctl("points", realName, "--check"))

	restoreInCluster(t, inPlace(clean.Number)...)
	g.wantContent("the rollback", content)
	g.sh(`! grep -l '<domain' $1/*.enc`, directory)
	t.Log(g.ftctl("restore", realName, "--at", number))
	if has := g.sh(`virsh domstate $1; virsh dumpxml $1`, "ftagent-restored-"+realName); !strings.HasPrefix(has, "running") || !strings.Contains(has, "<encryption") {
		errorf(t, "the guest on the archive is %s", has)
	}
	g.ftctl("restore", realName, "--remove", "--yes")

	g.refuses("still backed up", "points", realName, "--delete", "--yes")
	lab(t, "virsh", string(g.host), "destroy", realName)
	lab(t, "virsh", string(g.host), "undefine", realName, "--nvram")
	eventually(t, time.Minute, "the deletion", func() error {
		if g.points(realName).Deleted.IsZero() {
			return errors.New("not recorded")
		}
		return nil
	})
	t.Log(g.ftctl("points"), must(t, "points"), g.ftctl("points", realName, "--delete", "--yes"))
	if left := g.points(realName).List; len(left) == 0 || left[0].Number != clean.Number {
		errorf(t, "got %+v, want the held restore points", left)
	}
}
