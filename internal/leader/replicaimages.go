package leader

import (
	"slices"

	"ftagent/internal/ft"
)

// replicaImages returns the images of all replicas in the guest's status, as their hosts have reported them.
func (c *statusBuilder) replicaImages() (all []ft.ReplicaImage) {
	hosts := []ft.HostID{c.guestStatus.Replica}
	for _, replica := range c.guestStatus.Replicas {
		if !slices.Contains(hosts, replica.Host) {
			hosts = append(hosts, replica.Host)
		}
	}
	for _, host := range hosts {
		for _, instance := range c.assessment.instances {
			if instance.host.Host != host || !instance.guest.IsReplica() {
				continue
			}
			for _, image := range instance.guest.Images {
				all = append(all, ft.NewReplicaImage(host, image, c.domain.guest.ImageOf(image.Disk)))
			}
		}
	}
	return all
}
