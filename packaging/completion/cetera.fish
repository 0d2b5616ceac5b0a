# Completes cetera commands in fish. Flags come from the binary's help output and its __complete command.
function __cetera_complete
    set -l words (commandline -opc)
    set -l last (commandline -ct)
    if test (count $words) -gt 1; and contains -- $words[2] ctl util
        # Skip the final ":N" line, which is a completion directive.
        $words[1] $words[2] __complete $words[3..-1] "$last" 2>/dev/null | string match -v ':*'
    else if string match -q -- '-*' "$last"
        $words[1] --help-all 2>/dev/null | string replace -rf '^  (--[a-z0-9-]+) .*' '$1'
    else if test (count $words) -eq 1
        printf '%s\n' backup config ctl dev gateway grpc-proxy migrate util
    end
end
complete -c cetera -a '(__cetera_complete)'
