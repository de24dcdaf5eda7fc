<domain type='qemu'>
  <name>builder</name>
  <uuid>92eb5ffe-e6ae-4fec-8ad7-1c777531578f</uuid>
  <memory unit='GiB'>2</memory>
  <vcpu>4</vcpu>
  <os><type arch='aarch64' machine='virt-7.2'>hvm</type></os>
  <devices/>
</domain>
