<domain type='qemu' xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'>
  <name>ftvm</name>
  <uuid>8277e091-0d74-4c9b-9fd6-ea3b9c1b2a3c</uuid>
  <metadata>
    <ft:pair xmlns:ft="https://ftagent.org/xmlns/pair/1" name="ftvm" role="primary" mechanism="colo" state="protected" generation="3">
      <ft:peer host="h2" address="10.78.0.12"/>
      <ft:ports migrate="9000" mirror="9001"/>
    </ft:pair>
  </metadata>
  <memory unit='KiB'>98304</memory>
  <vcpu placement='static'>1</vcpu>
  <devices/>
  <qemu:commandline><qemu:arg value='-S'/></qemu:commandline>
</domain>
