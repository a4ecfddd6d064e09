# Sets mailquorum up on Debian hosts, and brings each later change to them. A run without a change
# changes nothing. Copy it as playbook.yml beside mailquorum.yaml and secrets/, which Ansible Vault may encrypt:
#
#   ansible-playbook -i INVENTORY -e mailquorum_deb=mailquorum_0.10.0_amd64.deb playbook.yml
#
# The inventory's group mailquorum names each host after its region. The first host keeps the file, and
# gets the signing key /etc/mailquorum/signing.key. Back that up, and keep that host the first.
- name: Set up mailquorum
  hosts: mailquorum
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    first: "{{ groups.mailquorum[0] }}"
    invitation: /etc/mailquorum/{{ inventory_hostname }}.join
    is_invited: "{{ inventory_hostname in (added.stdout | from_json).invitations | map(attribute='region') }}"
  tasks:
    - name: Copy the package
      ansible.builtin.copy: {src: "{{ mailquorum_deb }}", dest: /var/cache/mailquorum.deb, mode: "0644"}

    - name: Install the package
      ansible.builtin.apt: {deb: /var/cache/mailquorum.deb}

    - name: Sign the file, and invite the new regions
      run_once: true
      delegate_to: "{{ first }}"
      block:
        - name: Copy the file and its secrets
          ansible.builtin.copy: {src: "{{ item }}", dest: /etc/mailquorum/, mode: "0600"}
          loop: [mailquorum.yaml, secrets] # add each ca_file
          diff: false

        - name: Invite the regions that have no host yet
          ansible.builtin.command: mailquorum region add --dir /etc/mailquorum --output json
          register: added
          changed_when: added.rc == 0 and (added.stdout | from_json).changed

    - name: Join
      when: is_invited
      block:
        - name: Read the invitation
          ansible.builtin.slurp: {src: "{{ invitation }}"}
          delegate_to: "{{ first }}"
          register: read
          no_log: true

        - name: Copy the invitation
          ansible.builtin.copy: {content: "{{ read.content | b64decode | string }}", dest: "{{ invitation }}", mode: "0600"}
          no_log: true

        - name: Use the invitation
          ansible.builtin.command: mailquorum join {{ invitation }} --output json
          register: joined
          changed_when: joined.rc == 0 and (joined.stdout | from_json).changed

        - name: Delete both copies of the invitation
          ansible.builtin.file: {path: "{{ invitation }}", state: absent}
          delegate_to: "{{ item }}"
          loop: ["{{ inventory_hostname }}", "{{ first }}"]

    - name: Start the service
      ansible.builtin.systemd: {name: mailquorum, enabled: true, state: started}

    - name: Admit the new hosts, and wait until every region runs the file
      ansible.builtin.command: mailquorum apply --output json
      run_once: true
      delegate_to: "{{ first }}"
      register: applied
      changed_when: applied.rc == 0 and (applied.stdout | from_json).changed
