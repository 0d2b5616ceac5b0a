# Completes cetera in fish.
function __cetera_complete
    set -l words (commandline -opc)
    set -l last (commandline -ct | string unescape)
    set -l before (string match -r -- '^-.*=' "$last")
    set -lx CETERA_COMPLETION_QUOTES 1
    set -l found ($words[1] __complete $words[2..-1] "$last" 2>/dev/null)
    # The last line is :0 to complete file names.
    if test "$found[-1]" = :0
        __fish_complete_path "$last"
    end
    for line in $found[1..-2]
        printf '%s\n' "$before$line"
    end
end
complete -c cetera -f -a '(__cetera_complete)'
