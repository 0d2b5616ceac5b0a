# Completes cetera commands in bash. Flags come from the binary's help output and its __complete command.
_cetera() {
    local typed=${COMP_LINE:0:COMP_POINT} flags line last
    local -a words
    read -ra words <<< "$typed"
    [[ $typed == *[[:space:]] ]] && words+=("")
    last=${words[${#words[@]} - 1]}
    COMPREPLY=()
    if [[ ${words[1]} == ctl || ${words[1]} == util ]] && (( ${#words[@]} > 2 )); then
        while IFS= read -r line; do
            # Skip the final ":N" line, which is a completion directive.
            [[ $line == :* ]] || COMPREPLY+=("${line%%$'\t'*}")
        done < <("${words[0]}" "${words[1]}" __complete "${words[@]:2}" 2>/dev/null)
    elif [[ $last == -* ]]; then
        flags=$("${words[0]}" --help-all 2>/dev/null | grep -o '^  --[a-z0-9-]*')
        mapfile -t COMPREPLY < <(compgen -W "$flags" -- "$last")
    elif (( ${#words[@]} == 2 )); then
        mapfile -t COMPREPLY < <(compgen -W "backup config ctl dev gateway grpc-proxy migrate util" -- "$last")
    fi
}
complete -o default -F _cetera cetera
