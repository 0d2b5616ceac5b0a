# Completes cetera in bash.
_cetera() {
    # Split the line without evaluating it. Bash replaces only the part of the last word that follows $kept.
    local typed=${COMP_LINE:0:COMP_POINT} word='' started='' quote='' kept='' outside='' char i line
    local -a words=() lines=()
    for ((i = 0; i < ${#typed}; i++)); do
        char=${typed:i:1}
        if [[ $char == \\ && (-z $quote || ($quote == \" && ${typed:i+1:1} == [\\\"\$\`])) ]]; then
            i=$((i + 1))
            word+=${typed:i:1}
        elif [[ $char == "$quote" ]]; then
            quote='' kept=$outside
        elif [[ -z $quote && $char == [\"\'] ]]; then
            quote=$char started=1 outside=$kept kept=$word
        elif [[ -z $quote && $char == [[:space:]] ]]; then
            [[ $word$started ]] && words+=("$word")
            word='' started='' kept=''
        else
            word+=$char
            [[ -z $quote && $COMP_WORDBREAKS == *"$char"* ]] && kept=${word%@}
        fi
    done
    while IFS= read -r line; do
        lines+=("${line%%$'\t'*}")
    done < <(CETERA_COMPLETION_QUOTES=1 "${words[0]}" __complete "${words[@]:1}" "$word" 2>/dev/null)
    COMPREPLY=()
    ((${#lines[@]})) || return 0
    # The last line is :0 to complete file names, :4 not to, or :6 to add no space either.
    case ${lines[${#lines[@]} - 1]} in
    :4) compopt +o default 2>/dev/null ;;
    :6) compopt +o default -o nospace 2>/dev/null ;;
    esac
    for line in "${lines[@]:0:${#lines[@]}-1}"; do
        line=${line#"$kept"}
        case $quote in
        \') [[ $line == *\'* ]] && continue ;;
        \") [[ $line == *[\\\"\$\`!]* ]] && continue ;;
        *) [[ $line ]] && printf -v line %q "$line" ;;
        esac
        COMPREPLY+=("$line")
    done
}
complete -o default -F _cetera cetera
