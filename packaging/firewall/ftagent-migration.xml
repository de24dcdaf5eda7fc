<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>ftagent migration</short>
  <description>Mirrored guests, COLO pairs and live migrations between the hosts of a cluster of ftagent: libvirt's TLS port (16514), and QEMU's ports for memory (49152-49215) and for secondaries (49300-51299).</description>
  <port protocol="tcp" port="16514"/>
  <port protocol="tcp" port="49152-49215"/>
  <port protocol="tcp" port="49300-51299"/>
</service>
