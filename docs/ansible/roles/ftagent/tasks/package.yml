- name: Copy the package
  ansible.builtin.copy: {src: "{{ ftagent_package }}", dest: /root/ftagent.deb, mode: "0644"}
  register: ftagent_package_copy
- name: Install the package, keeping an edited configuration
  ansible.builtin.apt: {deb: /root/ftagent.deb, dpkg_options: "force-confdef,force-confold"}
  when: not ftagent_package_is_pending | bool
