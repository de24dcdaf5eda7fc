// A protected guest has up to two records. The failover record (ft.FailoverRecord) is stored under the pair's name. The ownership
// record (ownership.Guest) is stored under the guest's UUID, and lists the copies of the guest's disks.
package ledger
