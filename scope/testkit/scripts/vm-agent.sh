# Runs in a virtual machine. Executes each line that arrives at the second serial port, and sends back the output and the exit
# status (see vm.rs).
if [ $$ = 1 ]; then
    /bin/busybox --install -s /bin
    mount -t proc proc /proc
    mount -t devtmpfs dev /dev
    # Process 1 gets SIGCHLD whenever an orphan ends, and busybox does not repeat a write that this interrupts. So a child is the agent.
    sh "$0"
    exit
fi
exec <>/dev/ttyS1 >&0
stty raw -echo
status=0
while printf '\n@@status %s\n' $status && read -r command; do
    sh -c "$command" </dev/null >/test/output 2>&1
    status=$?
    cat /test/output
    # A process in the background may still write to this file.
    rm /test/output
done
