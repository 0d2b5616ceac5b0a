#compdef cetera
# Completes cetera commands in zsh. Flags come from the binary's help output and its __complete command.
_cetera() {
    local line
    local -a found
    if [[ ${words[2]} == (ctl|util) ]] && (( CURRENT > 2 )); then
        while IFS= read -r line; do
            # Skip the final ":N" line, which is a completion directive.
            [[ $line == :* ]] && continue
            found+=("${${line%%$'\t'*}//:/\\:}:${line#*$'\t'}")
        done < <("${words[1]}" "${words[2]}" __complete "${(@)words[3,CURRENT]}" 2>/dev/null)
    elif [[ ${words[CURRENT]} == -* ]]; then
        found=(${(f)"$("${words[1]}" --help-all 2>/dev/null | sed -n 's/^  \(--[a-z0-9-]*\) .*/\1/p')"})
    elif (( CURRENT == 2 )); then
        found=(backup config ctl dev gateway grpc-proxy migrate util)
    fi
    if (( $#found )); then
        _describe 'cetera' found
    else
        _files
    fi
}
_cetera "$@"
